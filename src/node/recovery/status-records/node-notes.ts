/**
 * Keeps a node from taking part with less than it had. Raft rests on what each member has on its disk: one that comes
 * back with an earlier copy may vote a second time in a term, and elect a leader that lacks what this member had
 * acknowledged. Nobody can tell from its directory alone. So the node counts its starts, there and then in the store,
 * and notes there how far it has come; it compares both before it takes part.
 *
 * Only a start needs the store. Later notes are for the next start, and nothing waits for them.
 */
import { ArchipelagoError, type Clock, type Log, pause, type Timer } from '../../../base/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import { type Note, type OwnNote, type Start, voteOf } from './note.ts';
import type { KnownStart, RecordedStart, StartRecord } from './start-file.ts';

/** Between two notes. */
const NOTE_MS = 2_000;
/** A node that runs writes a note within this time, on a busy machine too. */
export const WATCH_MS = 3 * NOTE_MS;
/** Without a note for this long, the store is as good as gone. */
const SILENT_MS = 5 * NOTE_MS;

const NOWHERE = { term: 0, votedFor: null, index: 0, indexTerm: 0 };

export interface NodeNotesOptions {
  readonly node: string;
  readonly record: StartRecord;
  readonly raft: () => Pick<RaftNode, 'durablePlace' | 'hasCommitted'>;
  readonly clock: Clock;
  readonly log: Log;
  /** A run's name, which no other start gets. */
  readonly drawRun: () => string;
  /**
   * Another process runs as this node and has started later, or the cluster has gone on without it: this one has to end
   * at once.
   */
  readonly onReplaced: (error: ArchipelagoError) => void;
}

export class NodeNotes {
  private readonly options: NodeNotesOptions;
  private start: RecordedStart | null = null;
  private last: Note | null = null;
  private store: OwnNote | null = null;
  private timer: Timer | null = null;
  private writing: Promise<void> | null = null;
  private notedMs: number;

  constructor(options: NodeNotesOptions) {
    this.options = options;
    this.notedMs = options.clock.nowMs();
  }

  /** True once the store has not taken a note for a while. The node goes on; it could not start anew. */
  get isStoreSilent(): boolean {
    return this.options.clock.nowMs() - this.notedMs > SILENT_MS;
  }

  /**
   * Notes go to this store from now on. For the first one it resolves when the node may take part, or rejects: with
   * `corrupt` for an earlier copy and `in-use` where the node runs elsewhere, or `removed` where the cluster has gone
   * on without it, which no other attempt changes, or with what the store says.
   */
  async use(store: OwnNote): Promise<void> {
    this.start ??= await this.begin(store);
    this.store = store;
    this.timer ??= this.schedule();
  }

  /** Soon, since a vote may have been given. */
  termChanged(): void {
    void this.note();
  }

  /** The node takes no part any more. Its next start need not look whether this one still runs. */
  async end(): Promise<void> {
    this.timer?.cancel();
    await this.writing;
    if (this.store === null || this.last === null) return;
    await this.store.write(this.next({ ...this.last, stopped: true }));
    this.store = null;
  }

  private schedule(): Timer {
    return this.options.clock.setTimer(NOTE_MS, () => {
      this.timer = this.schedule();
      void this.note();
    });
  }

  private async begin(store: OwnNote): Promise<RecordedStart> {
    const { node, record, log, clock, drawRun, raft } = this.options;
    const [found, known, newest] = [await store.read(), await record.read(), await store.incarnation()];
    if (known?.isRecovering) throw halfRecovered(node);
    // A node that has never been anywhere belongs to the cluster that it finds.
    const isNew = known === null && (raft().durablePlace() ?? NOWHERE).term === 0;
    const incarnation = isNew ? newest : (known?.incarnation ?? 0);
    if (incarnation !== newest) throw leftBehind(node, incarnation, newest);
    const lack = found === null ? null : this.lackOf(found, known);
    if (lack !== null) throw refused(node, lack);
    const mayRunElsewhere = found !== null && !found.stopped && known?.hasEnded !== true;
    if (mayRunElsewhere) {
      log.info({}, 'looking whether this node runs elsewhere, since its last start has not ended here');
      await pause(clock, WATCH_MS);
      if ((await store.read())?.writes !== found.writes) throw runsElsewhere(node);
    }
    const start = { starts: Math.max(found?.starts ?? 0, known?.starts ?? 0) + 1, run: drawRun(), incarnation };
    // First here: a start that only the store knows of would look like one that this disk has lost.
    await record.write(start);
    await this.write(store, { starts: start.starts, run: start.run }, found);
    // Another copy may have begun at the same moment. The last one to write stays.
    if (mayRunElsewhere) await pause(clock, NOTE_MS);
    if (mayRunElsewhere && (await store.read())?.run !== start.run) throw runsElsewhere(node);
    return start;
  }

  /** What the store remembers of this node and its disk does not have; null when nothing is missing. */
  private lackOf(found: Note, known: KnownStart | null): string | null {
    const raft = this.options.raft();
    const starts = known?.starts ?? 0;
    if (starts < found.starts) return `it knows of ${starts} starts, and the store of ${found.starts}`;
    if (starts === found.starts && known?.run !== found.run) return `its ${starts}th start was that of another copy`;
    const { term, votedFor } = raft.durablePlace() ?? NOWHERE;
    const hasForgottenVote = term === found.term && found.vote !== 0 && found.vote !== voteOf(votedFor);
    if (term < found.term || hasForgottenVote) return `it does not know what it voted in term ${found.term}`;
    if (!raft.hasCommitted(found.index, found.indexTerm))
      return `it lacks entry ${found.index}, which it had acknowledged`;
    return null;
  }

  /** The first note of this start. */
  private async write(store: OwnNote, start: Start, found: Note | null): Promise<void> {
    const { node, raft, log } = this.options;
    const place = raft().durablePlace() ?? NOWHERE;
    // How far the stored state was applied is up to a second old, while the note says what is committed for certain.
    const furthest =
      found !== null && found.index > place.index && raft().hasCommitted(found.index, found.indexTerm) ? found : place;
    const { index, indexTerm } = furthest;
    const note = {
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
      await store.write(note);
    } catch (error) {
      // There is no room for the first note of a node. Without one it is where all nodes were before there were notes.
      if (found !== null || ArchipelagoError.from(error, 'the first note').code !== 'no-space') throw error;
      log.warn(
        { error: String(error) },
        'the store has no room for the note by which this node would find out that it was put back to an earlier copy',
      );
    }
    this.last = note;
    this.notedMs = this.options.clock.nowMs();
  }

  private next(note: Note): Note {
    this.last = { ...note, writes: note.writes + 1 };
    return this.last;
  }

  /** One at a time; what comes meanwhile is in the next one. */
  private note(): Promise<void> {
    this.writing ??= this.noteNow()
      .catch((error: unknown) => this.options.log.debug({ error: String(error) }, 'no note was taken'))
      .finally(() => {
        this.writing = null;
      });
    return this.writing;
  }

  private async noteNow(): Promise<void> {
    const { node, raft, clock, onReplaced } = this.options;
    const { store, start, last } = this;
    const place = raft().durablePlace();
    if (store === null || start === null || last === null || place === null) return;
    const [found, newest] = [await store.read(), await store.incarnation()];
    if (newest > start.incarnation) {
      onReplaced(leftBehind(node, start.incarnation, newest));
      return;
    }
    // What an earlier start still had under way is written over.
    if (found !== null && found.run !== start.run && found.starts >= start.starts) {
      onReplaced(runsElsewhere(node));
      return;
    }
    const furthest = place.index > last.index ? place : last;
    await store.write(
      this.next({
        ...last,
        term: place.term,
        vote: voteOf(place.votedFor),
        index: furthest.index,
        indexTerm: furthest.indexTerm,
      }),
    );
    this.notedMs = clock.nowMs();
  }
}

function refused(node: string, lack: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the directory of node ${node} is an earlier copy: ${lack}`, {
    hint: `put it back as it was last, or remove ${node} from the cluster and let a new node join; see docs/guides/restored-nodes.md`,
  });
}

function halfRecovered(node: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the recovery of node ${node} was interrupted`, {
    hint: 'repeat it: `archipelago node recover`',
  });
}

/** The store is behind only where it was put back itself. */
function leftBehind(node: string, own: number, newest: number): ArchipelagoError {
  if (own > newest) {
    const hint = 'put the store back as it was last';
    return new ArchipelagoError(
      'corrupt',
      `the store is an earlier copy: it is of incarnation ${newest} of the cluster, and node ${node} of ${own}`,
      { hint },
    );
  }
  return new ArchipelagoError(
    'removed',
    `the cluster was recovered without node ${node}, which is of its incarnation ${own}; the store is of ${newest}`,
    {
      hint: `delete the directory of ${node}, and let a new node join: \`archipelago cluster invite\`, then \`cluster join\``,
    },
  );
}

function runsElsewhere(node: string): ArchipelagoError {
  return new ArchipelagoError('in-use', `node ${node} runs from another copy of its directory as well`, {
    hint: 'let one of them run; another node has to join under a name of its own',
  });
}
