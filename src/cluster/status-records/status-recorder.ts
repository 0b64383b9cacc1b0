/**
 * Prevents a node from participating with a rolled-back data directory. Raft relies on each member's disk: a member
 * that is restored from an older copy may vote twice in a term, or elect a leader that lacks entries it had
 * acknowledged. The directory alone cannot reveal that. So the node counts its starts, first on its disk and then in a
 * status record in the store, which also has its Raft position. It compares the two before it participates.
 *
 * The node also checks the other direction, at its start and before each update: it refuses a store whose record is
 * behind its store mark, because that store has lost acknowledged writes.
 *
 * Only a start needs the store. Later updates of the record serve the next start, and nothing waits for them.
 */
import { ArchipelagoError, type Clock, CoalescedRuns, type Log, pause, type Timer } from '../../base/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { KnownStart, RecordedStart, StartRecord } from './start-file.ts';
import { type OwnStatusRecord, type Start, type StatusRecord, voteOf } from './status-record.ts';
import { firstMark, isBehindMark, type StoreMark, withFailedWrite } from './store-mark.ts';

/** Interval between updates of the status record. */
const UPDATE_MS = 2_000;
/** A running node updates its status record within this time, even on a busy machine. */
export const WATCH_MS = 3 * UPDATE_MS;
/** The store counts as unresponsive after this long without a successful update. */
const UNRESPONSIVE_MS = 5 * UPDATE_MS;

const EMPTY_POSITION = { term: 0, votedFor: null, index: 0, indexTerm: 0 };

export interface StatusRecorderOptions {
  readonly node: string;
  readonly record: StartRecord;
  readonly raft: () => Pick<RaftNode, 'durablePlace' | 'hasCommitted'>;
  readonly clock: Clock;
  readonly log: Log;
  /** Returns a unique id for this start. */
  readonly drawRun: () => string;
  /**
   * Called if a later process runs as this node, if the cluster was recovered without it, or if the store has become an
   * earlier copy. This process must then exit immediately.
   */
  readonly onReplaced: (error: ArchipelagoError) => void;
}

export class StatusRecorder {
  /** Why an update has failed since the last successful one. */
  storeError: string | null = null;
  private readonly options: StatusRecorderOptions;
  private start: RecordedStart | null = null;
  private last: StatusRecord | null = null;
  private store: OwnStatusRecord | null = null;
  private timer: Timer | null = null;
  private writing: Promise<void> | null = null;
  private updatedMs: number;
  private mark = firstMark('', 0);
  /** The `writes` of the last record that the store has acknowledged. */
  private storedWrites = 0;
  private readonly markWrites = new CoalescedRuns(() => this.saveMark());

  constructor(options: StatusRecorderOptions) {
    this.options = options;
    this.updatedMs = options.clock.nowMs();
  }

  /** True if no update has succeeded for a while. The node keeps running, but it could not restart. */
  get isStoreUnresponsive(): boolean {
    return this.options.clock.nowMs() - this.updatedMs > UNRESPONSIVE_MS;
  }

  /**
   * Writes status records to this store from now on. The first call resolves when the node may participate. It rejects
   * with a store error, or permanently with `corrupt` (rolled-back directory or store), `in-use` (the node runs
   * elsewhere) or `removed` (the cluster was recovered without it).
   */
  async use(store: OwnStatusRecord): Promise<void> {
    this.start ??= await this.begin(store);
    this.store = store;
    this.timer ??= this.schedule();
  }

  /** Updates the record early, since the node may have voted. */
  termChanged(): void {
    void this.update();
  }

  /** Records a clean stop, so that the next start need not check whether this process is still running. */
  async end(): Promise<void> {
    this.timer?.cancel();
    await this.writing;
    if (this.store === null || this.last === null) return;
    const { store } = this;
    this.store = null;
    // The mark lags by one write. With a second one, it exposes every copy from before the stop.
    for (let count = 0; count < 2; count++) await this.put(store, this.next({ ...this.last, stopped: true }));
    await this.markWrites.run();
  }

  private schedule(): Timer {
    return this.options.clock.setTimer(UPDATE_MS, () => {
      this.timer = this.schedule();
      void this.update();
    });
  }

  private async begin(store: OwnStatusRecord): Promise<RecordedStart> {
    const { node, record, log, clock, drawRun, raft } = this.options;
    const [found, known, newest] = [await store.read(), await record.read(), await store.incarnation()];
    if (known?.isRecovering) throw interruptedRecoveryError(node);
    // A new node joins whichever incarnation the store has.
    const isNew = known === null && (raft().durablePlace() ?? EMPTY_POSITION).term === 0;
    const incarnation = isNew ? newest : (known?.incarnation ?? 0);
    if (incarnation !== newest) throw incarnationMismatchError(node, incarnation, newest);
    const missing = found === null ? null : this.findMissingState(found, known);
    if (missing !== null) throw rolledBackError(node, missing);
    const mark = record.storeMark?.read() ?? null;
    if (found !== null && mark !== null && mark.run === known?.run && isBehindMark(found, mark))
      throw earlierStoreError(node, found, mark);
    const mayRunElsewhere = found !== null && !found.stopped && known?.hasEnded !== true;
    if (mayRunElsewhere) {
      log.info({}, 'checking whether this node is running elsewhere, because its last run did not end on this host');
      await pause(clock, WATCH_MS);
      if ((await store.read())?.writes !== found.writes) throw runsElsewhereError(node);
    }
    const start = { starts: Math.max(found?.starts ?? 0, known?.starts ?? 0) + 1, run: drawRun(), incarnation };
    // Write locally first: a start that only the store had would look like a rolled-back disk.
    await record.write(start);
    this.storedWrites = found?.writes ?? 0;
    this.mark = firstMark(start.run, this.storedWrites);
    void this.markWrites.run();
    await this.write(store, { starts: start.starts, run: start.run }, found);
    // Another copy of the directory may have started at the same time. The last writer wins.
    if (mayRunElsewhere) await pause(clock, UPDATE_MS);
    if (mayRunElsewhere && (await store.read())?.run !== start.run) throw runsElsewhereError(node);
    return start;
  }

  /** Describes what the status record has and the local disk lacks. Returns null if nothing is missing. */
  private findMissingState(found: StatusRecord, known: KnownStart | null): string | null {
    const raft = this.options.raft();
    const starts = known?.starts ?? 0;
    if (starts < found.starts) return `its start count is ${starts}, but the store has recorded ${found.starts}`;
    if (starts === found.starts && known?.run !== found.run) return `start number ${starts} was made from another copy`;
    const { term, votedFor } = raft.durablePlace() ?? EMPTY_POSITION;
    const hasForgottenVote = term === found.term && found.vote !== 0 && found.vote !== voteOf(votedFor);
    if (term < found.term || hasForgottenVote) return `it lacks its vote in term ${found.term}`;
    if (!raft.hasCommitted(found.index, found.indexTerm))
      return `it lacks entry ${found.index}, which it had acknowledged`;
    return null;
  }

  /** Writes the first status record of this start. */
  private async write(store: OwnStatusRecord, start: Start, found: StatusRecord | null): Promise<void> {
    const { node, raft, log } = this.options;
    const place = raft().durablePlace() ?? EMPTY_POSITION;
    // The stored applied index can be up to a second old, whereas the record's index is certainly committed.
    const furthest =
      found !== null && found.index > place.index && raft().hasCommitted(found.index, found.indexTerm) ? found : place;
    const { index, indexTerm } = furthest;
    const statusRecord = {
      node,
      ...start,
      writes: (found?.writes ?? 0) + 1,
      term: place.term,
      vote: voteOf(place.votedFor),
      index,
      indexTerm,
      stopped: false,
    };
    try {
      await this.put(store, statusRecord);
    } catch (error) {
      // A full store cannot take a node's first record. The node then runs without rollback detection.
      if (found !== null || ArchipelagoError.from(error, 'the first node status record').code !== 'no-space')
        throw error;
      log.warn(
        { error: String(error) },
        'the store has no free space for the node status record, so a rollback of this ' +
          "node's directory cannot be detected",
      );
    }
    this.last = statusRecord;
    this.updatedMs = this.options.clock.nowMs();
  }

  /** Writes a status record, and advances the mark. It does not wait for the local disk, which may be stalled. */
  private async put(store: OwnStatusRecord, statusRecord: StatusRecord): Promise<void> {
    try {
      await store.write(statusRecord);
      // The mark lags by one write, because a directory store returns the previous record if the last one is damaged.
      this.mark = { ...this.mark, minWrites: this.storedWrites };
      this.storedWrites = statusRecord.writes;
    } catch (error) {
      this.mark = withFailedWrite(this.mark, statusRecord.writes);
      throw error;
    } finally {
      void this.markWrites.run();
    }
  }

  private async saveMark(): Promise<void> {
    const { record, log } = this.options;
    // An outdated mark only weakens the check, so a full or failing local disk must not stop the node here.
    await record.storeMark
      ?.write(this.mark)
      .catch((error: unknown) => log.debug({ error: String(error) }, 'cannot update the store mark'));
  }

  private next(statusRecord: StatusRecord): StatusRecord {
    this.last = { ...statusRecord, writes: statusRecord.writes + 1 };
    return this.last;
  }

  /** Runs one update at a time. Changes that arrive meanwhile go into the next. */
  private update(): Promise<void> {
    this.writing ??= this.updateNow()
      .catch((error: unknown) => {
        this.storeError = ArchipelagoError.from(error, 'updating the node status record').message;
        this.options.log.debug({ error: String(error) }, 'cannot update the node status record');
      })
      .finally(() => {
        this.writing = null;
      });
    return this.writing;
  }

  private async updateNow(): Promise<void> {
    const { node, raft, clock, onReplaced } = this.options;
    const { store, start, last } = this;
    const place = raft().durablePlace();
    if (store === null || start === null || last === null || place === null) return;
    const [found, newest] = [await store.read(), await store.incarnation()];
    if (newest > start.incarnation) {
      onReplaced(incarnationMismatchError(node, start.incarnation, newest));
      return;
    }
    // A delayed write from an earlier start does not count, and is overwritten.
    if (found !== null && found.run !== start.run && found.starts >= start.starts) {
      onReplaced(runsElsewhereError(node));
      return;
    }
    // A write would erase the evidence.
    if (found !== null && isBehindMark(found, this.mark)) {
      onReplaced(earlierStoreError(node, found, this.mark));
      return;
    }
    const furthest = place.index > last.index ? place : last;
    await this.put(
      store,
      this.next({
        ...last,
        term: place.term,
        vote: voteOf(place.votedFor),
        index: furthest.index,
        indexTerm: furthest.indexTerm,
      }),
    );
    this.updatedMs = clock.nowMs();
    this.storeError = null;
  }
}

function rolledBackError(node: string, missing: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the directory of node ${node} is an earlier copy: ${missing}`, {
    hint:
      `restore the latest version of the directory, or remove ${node} from the cluster and join a new node; ` +
      'see docs/guides/disaster-recovery.md',
  });
}

const EARLIER_STORE_HINT =
  'restore the latest version of the store; if the rollback is intended, stop all nodes and run ' +
  '`archipelago node recover` on one of them; see docs/guides/disaster-recovery.md';

function earlierStoreError(node: string, { writes }: StatusRecord, { minWrites }: StoreMark): ArchipelagoError {
  const message =
    `the store is an earlier copy: it has update ${writes} of the status record of node ${node}, ` +
    `but had acknowledged update ${minWrites}`;
  return new ArchipelagoError('corrupt', message, { hint: EARLIER_STORE_HINT });
}

function interruptedRecoveryError(node: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the recovery of node ${node} was interrupted`, {
    hint: 'run `archipelago node recover` again',
  });
}

/** Returns the error for an incarnation mismatch. The store can only be behind if it was itself rolled back. */
function incarnationMismatchError(node: string, own: number, newest: number): ArchipelagoError {
  if (own > newest) {
    return new ArchipelagoError(
      'corrupt',
      `the store is an earlier copy: it has incarnation ${newest} of the cluster, but node ${node} has ${own}`,
      { hint: EARLIER_STORE_HINT },
    );
  }
  return new ArchipelagoError(
    'removed',
    `the cluster was recovered without node ${node}: the node has incarnation ${own}, but the store has ${newest}`,
    {
      hint: `delete ${node}'s directory and add a new node: \`archipelago cluster invite\`, then \`cluster join\``,
    },
  );
}

function runsElsewhereError(node: string): ArchipelagoError {
  return new ArchipelagoError('in-use', `node ${node} is also running from another copy of its directory`, {
    hint: 'run only one of them; an additional node must join under its own name',
  });
}
