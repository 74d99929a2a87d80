// A name that is reused stands for one document after another. This device keeps one copy for each name, whereas a daemon
// knows each document by an id of its own. `docs/internals/formats.md` specifies the ids.

const MARK = '\ufdd1'
const LATER_ID = /^(.+)\ufdd1[1-9]\d*$/su

/** The id of the document that has had a name after `generation` others. */
export function idOf(name: string, generation: number): string {
  return generation === 0 ? name : `${name}${MARK}${String(generation)}`
}

export function nameOf(id: string): string {
  return LATER_ID.exec(id)?.[1] ?? id
}
