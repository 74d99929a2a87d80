/**
 * The base class of an app on Yjs 13.
 * @template {{ Doc: new () => unknown }} Library
 * @param {Library} Y The result of `import * as Y from 'yjs'`.
 * @returns {typeof App<InstanceType<Library['Doc']>>}
 */
export function yjsApp<Library extends {
    Doc: new () => unknown;
}>(Y: Library): typeof App<InstanceType<Library["Doc"]>>;
/**
 * The base class of an app on Automerge 3.
 * @template [Content=any]
 * @param {{ change: Function }} Automerge The result of `import * as Automerge from '@automerge/automerge'`.
 * @returns {typeof App<Content>}
 */
export function automergeApp<Content = any>(Automerge: {
    change: Function;
}): typeof App<Content>;
/**
 * The base class of an app on Loro 1.
 * @template {{ LoroDoc: new () => unknown }} Library
 * @param {Library} Loro The result of `import * as Loro from 'loro-crdt'`.
 * @returns {typeof App<InstanceType<Library['LoroDoc']>>}
 */
export function loroApp<Library extends {
    LoroDoc: new () => unknown;
}>(Loro: Library): typeof App<InstanceType<Library["LoroDoc"]>>;
/**
 * The base class of an app on this project's `Doc`. Its static field `shape` is the shape or the schema of `initial`.
 * @template {{ Doc: new () => unknown }} Library
 * @param {Library} crdt The result of `import * as crdt from '@sync-daemon/crdt'`.
 * @returns {typeof App<InstanceType<Library['Doc']>>}
 */
export function docApp<Library extends {
    Doc: new () => unknown;
}>(crdt: Library): typeof App<InstanceType<Library["Doc"]>>;
/** A rule of the app does not hold. */
export class BrokenInvariant extends Error {
}
/** A redo has not restored what the undo before it took away. */
export class BrokenRedo extends Error {
}
/** The class cannot be tested as it is written. */
export class AppMistake extends Error {
}
/**
 * One replica of an app. Extend the result of `yjsApp`, `automergeApp`, `loroApp` or `docApp` instead of this class.
 * @template Doc
 */
export class App<Doc> {
    /** For each method that a user can call, the choices for its arguments. @type {Record<string, readonly Choices[]>} */
    static actions: Record<string, readonly Choices[]>;
    /** The content that all replicas start with: plain data, or a function that fills a document. @type {object | undefined} */
    static initial: object | undefined;
    /** Whether users also undo and redo. A redo directly after an undo must then restore the view. */
    static undo: boolean;
    /** @param {Saved} saved @returns {App<any>} */
    static load(saved: Saved): App<any>;
    /** @param {number} replica */
    constructor(replica: number);
    /** The library's document. With Automerge, it is the draft of a change during an action or `onReceive`. @returns {Doc} */
    get doc(): Doc;
    /** A number that is unique to this replica. */
    get replica(): number;
    /** An id that no other call returns on any replica, and that is the same in a replay. */
    newId(): string;
    /** What the user sees. By default, it is the whole document as plain data. @returns {any} */
    view(): any;
    /**
     * Throws a `BrokenInvariant` unless a rule holds.
     * @param {unknown} holds
     * @param {string} rule
     */
    expect(holds: unknown, rule: string): void;
    /** @param {{ oneOf<T>(items: T[]): T }} pick @returns {Command} */
    command(pick: {
        oneOf<T>(items: T[]): T;
    }): Command;
    /** @param {number} now @param {Command} command */
    edit(now: number, [action, ...args]: Command): void;
    exportState(): Uint8Array<ArrayBufferLike>;
    /** @param {Uint8Array} state */
    mergeState(state: Uint8Array): void;
    /** @returns {unknown} */
    version(): unknown;
    /** @param {unknown} version */
    deltaSince(version: unknown): Uint8Array<ArrayBufferLike>;
    /** @param {Uint8Array} delta */
    applyDelta(delta: Uint8Array): void;
    /** @returns {Saved} */
    save(): Saved;
    disposeReplica(): void;
    #private;
}
/**
 * The values of one argument of an action: a list, or a function that makes one from the view and the earlier arguments.
 */
export type Choices = readonly unknown[] | ((view: any, ...earlier: any[]) => Iterable<unknown>);
export type Command = [action: string, ...args: unknown[]];
export type Saved = {
    replica: number;
    now: number;
    ids: number;
    state: Uint8Array;
};
/**
 * One replica's document, with the same methods for every library.
 */
export type Store = {
    /**
     * What the app reads and edits.
     */
    doc: () => any;
    /**
     * The document as plain data.
     */
    content: () => any;
    /**
     * Makes one transaction. Only the origin `ACTION` can be undone.
     */
    change: (edits: () => void, origin: string) => void;
    save: () => Uint8Array;
    version: () => any;
    deltaSince: (version: any) => Uint8Array;
    /**
     * Takes a state or a delta.
     */
    receive: (update: Uint8Array) => void;
    free: () => void;
    history?: {
        undo(): unknown;
        redo(): unknown;
    } | undefined;
    /**
     * The fields of an object in the content that a redo gives new values.
     */
    renewedFields?: ((value: object) => string[]) | undefined;
};
export type Open = (replica: number, saved?: Uint8Array) => Store;
/**
 * The static fields of an app that concern its library.
 */
export type Settings = {
    initial?: any;
    undo?: boolean;
    shape?: any;
};
/**
 * Runs once for each class, and makes what its replicas share.
 */
export type Driver = (settings: Settings) => Open;
