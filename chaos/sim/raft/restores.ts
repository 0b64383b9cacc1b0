/** Disks that are put back to earlier copies, and the notes on another disk by which a member finds that out. */
import { type Prng, silentLog } from '../../../src/base/index.ts';
import { NodeNotes } from '../../../src/node/recovery/status-records/node-notes.ts';
import type { Note } from '../../../src/node/recovery/status-records/note.ts';
import type { RecordedStart } from '../../../src/node/recovery/status-records/start-file.ts';
import type { RaftNode } from '../../../src/raft/index.ts';
import type { Host } from '../host.ts';
import type { Disk } from './disk.ts';
import type { Nemesis } from './nemesis.ts';

const STORE_MS = 5;

/** What all members note of themselves, in a store that never fails and never forgets. */
export class MemberNotes {
  private readonly notes = new Map<string, Note>();
  private readonly starts = new WeakMap<Disk, RecordedStart>();
  private readonly random: Prng;
  private readonly acceptsLoss: boolean;

  constructor(random: Prng, acceptsLoss: boolean) {
    this.random = random;
    this.acceptsLoss = acceptsLoss;
  }

  /** False for a member that must not take part. */
  async admit(node: RaftNode, host: Host, disk: Disk): Promise<boolean> {
    const { id } = host;
    const later = <Value>(run: () => Value) =>
      new Promise<Value>((resolve) => host.in(STORE_MS * this.random.unit(), () => resolve(run())));
    const notes = new NodeNotes({
      node: id,
      record: {
        read: async () => {
          const start = this.starts.get(disk);
          return start === undefined ? null : { ...start, hasEnded: true };
        },
        write: (start) => later(() => void this.starts.set(disk, start)),
      },
      raft: () => node,
      clock: host.clock,
      log: silentLog,
      drawRun: () =>
        this.random
          .below(2 ** 32)
          .toString(16)
          .padStart(16, '0'),
      onReplaced: (error) => {
        throw error;
      },
    });
    if (this.acceptsLoss) Object.assign(notes, { findMissingState: () => null });
    try {
      await notes.use({
        read: () => later(() => this.notes.get(id) ?? null),
        write: (note) => later(() => void this.notes.set(id, note)),
        incarnation: async () => 0,
      });
      return true;
    } catch {
      // The store does not fail: this is a refusal.
      return false;
    }
  }

  /** A copy knows of the starts that its original had by then. */
  copied(original: Disk, copy: Disk): Disk {
    const start = this.starts.get(original);
    if (start !== undefined) this.starts.set(copy, start);
    return copy;
  }
}

/** Copies the disk of a member, lets it start once more, and puts the copy back; over and over. */
export function restoreNow(nemesis: Nemesis): void {
  const { world, random } = nemesis;
  const id = nemesis.pick();
  const copy = world.copyDisk(id);
  const restartMs = 50 + random.unit() * 500;
  nemesis.later(restartMs, () => nemesis.crash(id, 0));
  nemesis.later(restartMs + 200 + random.unit() * 1_000, () => {
    if (world.isUp(id) && copy !== null) {
      nemesis.counts.restores++;
      world.crash(id);
      world.putBack(id, copy);
      world.restart(id);
    }
    restoreNow(nemesis);
  });
}
