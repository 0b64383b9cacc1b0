/**
 * A disk with a file system on it, as the processes of one host see it and as a power failure leaves it. Of what was
 * not synced, any part may be kept: each sector, and each change of names by itself, so a later one without an earlier
 * one. Renames are whole, as all file systems of Linux have them. Real disks keep more order than that; nothing may
 * depend on it.
 */
import type { Prng } from '../../../src/base/index.ts';
import { SimFile, WriteBackErrors } from '../volume/file.ts';

export class Directory {
  entries = new Map<string, Node>();
  /** What the disk has. */
  durable = new Map<string, Node>();
}

export type Node = Directory | SimFile;

interface Name {
  readonly directory: Directory;
  readonly name: string;
  /** Null: the name is free from then on. */
  readonly to: Node | null;
}

export class FileDisk {
  readonly root = new Directory();
  boot = 1;
  mount = 1;
  /** Calls that have come to their end, of all processes. */
  operations = 0;
  /** Of all files, as a sync of the whole file system is told of them. */
  errors = new WriteBackErrors();
  /** Changes of names that a power failure may undo, in their order. */
  private pending: Name[][] = [];

  /** Changes names in one step. */
  rename(...names: Name[]): void {
    for (const { directory, name, to } of names) set(directory.entries, name, to);
    this.pending.push(names);
  }

  /**
   * What a sync of a directory that begins now makes durable, or one of everything; the result is called when it ends.
   */
  capture(directory: Directory | null): () => void {
    const captured = this.pending.filter(
      (names) => directory === null || names.some((name) => name.directory === directory),
    );
    return () => {
      for (const names of captured) this.keep(names);
    };
  }

  /** Makes durable the names that lead to `path`, as far as there are such. */
  keepWay(path: string): void {
    let directory: Node | undefined = this.root;
    for (const name of path.split('/').slice(1)) {
      if (!(directory instanceof Directory)) return;
      const to = directory.entries.get(name);
      if (to !== undefined && directory.durable.get(name) !== to) {
        const place = directory;
        const made = this.pending.findLast((names) =>
          names.some((each) => each.directory === place && each.name === name),
        );
        if (made !== undefined) this.keep(made);
      }
      directory = to;
    }
  }

  /** Every file that a name below `directory` leads to, now or on the disk. */
  files(directory = this.root): Set<SimFile> {
    const found = new Set<SimFile>();
    const look = (node: Node) => {
      if (node instanceof SimFile) found.add(node);
      else for (const below of new Set([...node.entries.values(), ...node.durable.values()])) look(below);
    };
    look(directory);
    return found;
  }

  /** The kernel writes back what it likes, when it likes. */
  writeBack(prng: Prng): void {
    for (const names of [...this.pending]) if (prng.chance(0.3)) this.keep(names);
    for (const file of this.files()) if (file.isDirty && prng.chance(0.3)) file.writeBack(prng);
  }

  /** The disk does not take what is dirty of a file. */
  failWriteBack(file: SimFile): void {
    if (file.failWriteBack()) this.errors.add();
  }

  /** The kernel needs memory. True when files do not read as before. */
  forget(prng: Prng): boolean {
    let hasChanged = false;
    for (const file of this.files()) if (prng.chance(0.5)) hasChanged = file.forget() || hasChanged;
    return hasChanged;
  }

  /**
   * The power fails, or the device goes away and comes back without a restart of the host; after the processes have
   * died.
   */
  losePower(prng: Prng): void {
    this.mount++;
    if (prng.chance(0.5)) this.boot++;
    const kept = prng.below(3) / 2;
    for (const names of this.pending.splice(0))
      if (prng.chance(kept)) for (const { directory, name, to } of names) set(directory.durable, name, to);
    forget(this.root);
    this.errors = new WriteBackErrors();
    for (const file of this.files()) file.losePower(prng);
  }

  private keep(names: Name[]): void {
    const at = this.pending.indexOf(names);
    if (at < 0) return;
    for (const { directory, name, to } of names) set(directory.durable, name, to);
    // What came before it for the same name can no longer show.
    const isOver = (earlier: Name) =>
      names.some(({ directory, name }) => earlier.directory === directory && earlier.name === name);
    const before = this.pending
      .slice(0, at)
      .map((each) => (each.some(isOver) ? each.filter((name) => !isOver(name)) : each));
    this.pending = [...before.filter(({ length }) => length > 0), ...this.pending.slice(at + 1)];
  }
}

function set(names: Map<string, Node>, name: string, to: Node | null): void {
  if (to === null) names.delete(name);
  else names.set(name, to);
}

function forget(directory: Directory): void {
  directory.entries = new Map(directory.durable);
  for (const node of directory.entries.values()) if (node instanceof Directory) forget(node);
}
