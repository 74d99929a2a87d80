// What a note can hold besides pictures. This file is plain JavaScript because Node also loads it, for the first notes.
import { TaskItem, TaskList } from '@tiptap/extension-list'
import { TableKit } from '@tiptap/extension-table'
import StarterKit from '@tiptap/starter-kit'

export const extensions = [StarterKit, TableKit, TaskList, TaskItem.configure({ nested: true })]
