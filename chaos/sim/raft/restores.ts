/** Restores of a disk from an older copy, and the node status records by which a member detects them. */
import { type Prng, silentLog } from '../../../src/base/index.ts';
import type { RecordedStart } from '../../../src/cluster/status-records/start-file.ts';
import type { StatusRecord } from '../../../src/cluster/status-records/status-record.ts';
import { StatusRecorder } from '../../../src/cluster/status-records/status-recorder.ts';
import type { RaftNode } from '../../../src/raft/index.ts';
import type { Host } from '../host.ts';
import type { Disk } from './disk.ts';
import type { Nemesis } from './nemesis.ts';

const STORE_MS = 5;

/** The status records of all members, in a store that never fails or loses data. */
export class MemberStatusRecords {
  private readonly notes = new Map<string, StatusRecord>();
  private readonly starts = new WeakMap<Disk, RecordedStart>();
  private readonly random: Prng;
  private readonly acceptsLoss: boolean;

  constructor(random: Prng, acceptsLoss: boolean) {
    this.random = random;
    this.acceptsLoss = acceptsLoss;
  }

  /** Returns false if the member must not rejoin. */
  async admit(node: RaftNode, host: Host, disk: Disk): Promise<boolean> {
    const { id } = host;
    const later = <Value>(run: () => Value) =>
      new Promise<Value>((resolve) => host.in(STORE_MS * this.random.unit(), () => resolve(run())));
    const notes = new StatusRecorder({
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
      // The store never fails, so the member was rejected.
      return false;
    }
  }

  /** Gives a disk copy the recorded start of its original. */
  copied(original: Disk, copy: Disk): Disk {
    const start = this.starts.get(original);
    if (start !== undefined) this.starts.set(copy, start);
    return copy;
  }
}

/** Repeatedly copies a member's disk, restarts the member, and restores the copy. */
export function restoreNow(nemesis: Nemesis): void {
  const { sim, random } = nemesis;
  const id = nemesis.pick();
  const copy = sim.copyDisk(id);
  const restartMs = 50 + random.unit() * 500;
  nemesis.later(restartMs, () => nemesis.crash(id, 0));
  nemesis.later(restartMs + 200 + random.unit() * 1_000, () => {
    if (sim.isUp(id) && copy !== null) {
      nemesis.counts.restores++;
      sim.crash(id);
      sim.putBack(id, copy);
      sim.restart(id);
    }
    restoreNow(nemesis);
  });
}
