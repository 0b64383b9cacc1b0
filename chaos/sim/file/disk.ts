/**
 * A disk with a file system, as the processes of one host see it and as a power failure leaves it. Any subset of the
 * unsynced changes may survive: each sector and each directory change independently, so a later change can survive
 * without an earlier one. Renames are atomic, as on all Linux file systems. Real disks preserve more order, but the
 * driver must not depend on that.
 */
import type { Prng } from '../../../src/base/index.ts';
import { SimFile, WriteBackErrors } from '../volume/file.ts';

export class Directory {
  entries = new Map<string, Node>();
  /** The entries on the disk. */
  durable = new Map<string, Node>();
}

export type Node = Directory | SimFile;

interface Name {
  readonly directory: Directory;
  readonly name: string;
  /** Null if the entry is removed. */
  readonly to: Node | null;
}

export class FileDisk {
  readonly root = new Directory();
  boot = 1;
  mount = 1;
  /** The number of completed calls of all processes. */
  operations = 0;
  readonly counts = { ambiguousAppends: 0, holesInFenceCopies: 0 };
  /** The write-back errors of all files, as `syncfs` reports them. */
  errors = new WriteBackErrors();
  /** Directory changes that a power failure may undo, in order. */
  private pending: Name[][] = [];

  /** Changes directory entries atomically. */
  rename(...names: Name[]): void {
    for (const { directory, name, to } of names) set(directory.entries, name, to);
    this.pending.push(names);
  }

  /** Starts a sync of one directory, or of all. Returns the function that completes it. */
  capture(directory: Directory | null): () => void {
    const captured = this.pending.filter(
      (names) => directory === null || names.some((name) => name.directory === directory),
    );
    return () => {
      for (const names of captured) this.keep(names);
    };
  }

  /** Makes the existing directory entries along `path` durable. */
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

  /** Returns every file below `directory`, in the cache or on the disk. */
  files(directory = this.root): Set<SimFile> {
    const found = new Set<SimFile>();
    const look = (node: Node) => {
      if (node instanceof SimFile) found.add(node);
      else for (const below of new Set([...node.entries.values(), ...node.durable.values()])) look(below);
    };
    look(directory);
    return found;
  }

  /** Writes back a random subset, as the kernel may at any time. */
  writeBack(prng: Prng): void {
    for (const names of [...this.pending]) if (prng.chance(0.3)) this.keep(names);
    for (const file of this.files()) if (file.isDirty && prng.chance(0.3)) file.writeBack(prng);
  }

  /** Fails the write-back of a file's dirty pages. */
  failWriteBack(file: SimFile): void {
    if (file.failWriteBack()) this.errors.add();
  }

  /** Evicts clean pages, as under memory pressure. Returns true if the content of a file changed. */
  forget(prng: Prng): boolean {
    let hasChanged = false;
    for (const file of this.files()) if (prng.chance(0.5)) hasChanged = file.forget() || hasChanged;
    return hasChanged;
  }

  /** Simulates a power failure, or a remount of the device without a reboot. The processes must already be dead. */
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
    // Earlier changes of the same entry can no longer become visible.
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
