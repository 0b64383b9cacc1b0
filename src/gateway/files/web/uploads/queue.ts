/** The uploads of one user: their order, their states, and what the user can do to them. */
import type { RemoteObject } from '../../../../object-client/container.ts';
import { SMALL_FILE_BYTES } from '../../../../object-client/sync/upload-steps.ts';
import type { FolderWatch } from '../folder-watch.ts';
import { type Entry, keyOf, type Place, parentOf } from '../places.ts';
import { affectsAll } from './problems.ts';
import { type Progress, Transfer, type UploadTools } from './transfer.ts';

export const MAX_UPLOADS = 100_000;

export interface Source {
  /** Relative to the target folder. An empty folder's ends with a slash. */
  readonly path: string;
  readonly bytes: number;
  /** Why the path cannot be used. */
  readonly problem?: string;
  /** Returns null if the file is unreadable. A dropped file is opened in its current state. */
  open(): Promise<File | null>;
}

/** In the order in which the page lists them. */
const STATES = ['running', 'conflict', 'failed', 'waiting', 'stored', 'unchanged', 'skipped', 'cancelled'] as const;
export type UploadState = (typeof STATES)[number];
export type Decision = 'replace' | 'keep-both' | 'skip';

export interface Upload {
  readonly id: number;
  readonly source: Source;
  /** For the folder that the user has chosen. Null lets the upload create that folder. */
  readonly watch: FolderWatch | null;
  target: Place;
  state: UploadState;
  progress: Progress;
  /** In a conflict, the object that has the name. Null if the user may not read it. */
  existing: RemoteObject | null;
  /** The version that the user has agreed to replace. */
  approved: RemoteObject | null;
  keepsBoth: boolean;
  error: unknown;
  /** The latest attempt, while it runs or may have left blocks at the server. */
  transfer: Transfer | null;
}

/** Small files have their own lane, so that they do not wait for an image. */
interface Lane {
  readonly waiting: Set<Upload>;
  free: number;
}

const START: Progress = { stage: 'checking', fraction: 0, sentBytes: 0, isRetrying: false };

export class UploadQueue {
  readonly byState = Object.fromEntries(STATES.map((state) => [state, new Set()])) as Record<UploadState, Set<Upload>>;
  readonly bytesByState = Object.fromEntries(STATES.map((state) => [state, 0])) as Record<UploadState, number>;
  private readonly small: Lane = { waiting: new Set(), free: 4 };
  private readonly large: Lane = { waiting: new Set(), free: 2 };
  /** The server has one open upload for each user and name, so the work on one name is serial. */
  private readonly turns = new Map<string, Promise<void>>();
  private readonly tools: UploadTools;
  private readonly onChange: () => void;
  private lastId = 0;

  constructor(tools: UploadTools, onChange: () => void) {
    this.tools = tools;
    this.onChange = onChange;
  }

  /** Without states, counts all uploads. */
  count(...states: readonly UploadState[]): number {
    return (states.length > 0 ? states : STATES).reduce((sum, state) => sum + this.byState[state].size, 0);
  }

  /** Returns the uploads that matter most. */
  first(limit: number): Upload[] {
    const uploads: Upload[] = [];
    for (const state of STATES)
      for (const upload of this.byState[state]) if (uploads.push(upload) === limit) return uploads;
    return uploads;
  }

  /** Returns the first item that a running or waiting upload would replace, or store a file in. */
  findBusy(items: readonly Entry[]): Entry | undefined {
    const keys = new Set<string>();
    for (const { target } of [...this.byState.running, ...this.byState.waiting])
      for (let place = target; place.name !== '' && !keys.has(keyOf(place)); place = parentOf(place))
        keys.add(keyOf(place));
    return items.find((item) => keys.has(keyOf(item)));
  }

  add({ account, bucket, name }: Place, sources: readonly Source[], watch: FolderWatch | null = null): void {
    if (this.count('running', 'waiting') === 0) this.forgetEnded();
    if (this.count() + sources.length > MAX_UPLOADS)
      throw new Error('The page uploads at most 100,000 files at a time. Choose fewer, or use a sync client.');
    const stuck = new Map([...this.byState.failed, ...this.byState.conflict].map((each) => [keyOf(each.target), each]));
    for (const source of sources) {
      const target = { account, bucket, name: name + source.path.toWellFormed() };
      // A file that is chosen again takes the place of its earlier upload.
      const earlier = stuck.get(keyOf(target));
      if (earlier !== undefined) this.remove(earlier);
      const unset = {
        existing: null,
        approved: null,
        keepsBoth: false,
        error: null,
        transfer: earlier?.transfer ?? null,
      };
      this.move({ id: ++this.lastId, source, watch, target, state: 'waiting', progress: START, ...unset }, 'waiting');
    }
    this.startNext();
  }

  /** `seen` is the version that the page has shown to the user. */
  decide(upload: Upload, decision: Decision, seen: RemoteObject | null): void {
    if (upload.state !== 'conflict') return;
    upload.approved = decision === 'replace' ? seen : null;
    upload.keepsBoth = decision === 'keep-both';
    this.move(upload, decision === 'skip' ? 'skipped' : 'waiting');
    this.startNext();
  }

  retry(uploads: Iterable<Upload>): void {
    for (const upload of [...uploads]) if (upload.state === 'failed') this.move(upload, 'waiting');
    this.startNext();
  }

  cancel(uploads: Iterable<Upload> = this.first(MAX_UPLOADS)): void {
    for (const upload of [...uploads]) {
      const { state, transfer } = upload;
      if (state === 'running') transfer!.cancel();
      if (state !== 'waiting' && state !== 'conflict' && state !== 'failed') continue;
      if (transfer !== null) this.inTurn(upload, () => transfer.releaseBlocks());
      this.move(upload, 'cancelled');
    }
  }

  forgetEnded(): void {
    for (const state of ['stored', 'unchanged', 'skipped', 'cancelled'] as const) {
      this.byState[state].clear();
      this.bytesByState[state] = 0;
    }
    this.onChange();
  }

  private startNext(): void {
    for (const lane of [this.small, this.large])
      for (const upload of lane.waiting) {
        if (lane.free === 0) break;
        lane.free--;
        upload.progress = START;
        upload.transfer = new Transfer(this.tools, upload, (progress) => {
          upload.progress = { ...upload.progress, ...progress };
          this.onChange();
        });
        this.move(upload, 'running');
        this.inTurn(upload, async () => {
          await this.run(upload);
          lane.free++;
          this.startNext();
        });
      }
  }

  private async run(upload: Upload): Promise<void> {
    try {
      const { state, ...result } = await upload.transfer!.run();
      this.move(Object.assign(upload, result, { transfer: null }), state);
    } catch (error) {
      for (const failed of [upload, ...(affectsAll(error) ? this.byState.waiting : [])])
        this.move(Object.assign(failed, { error }), 'failed');
    }
  }

  private inTurn({ target }: Upload, work: () => Promise<void>): void {
    const key = keyOf(target);
    const turn = (this.turns.get(key) ?? Promise.resolve()).then(work).then(() => {
      if (this.turns.get(key) === turn) this.turns.delete(key);
    });
    this.turns.set(key, turn);
  }

  private remove(upload: Upload): void {
    if (this.byState[upload.state].delete(upload)) this.bytesByState[upload.state] -= upload.source.bytes;
  }

  private move(upload: Upload, state: UploadState): void {
    const { bytes } = upload.source;
    const { waiting } = bytes <= SMALL_FILE_BYTES ? this.small : this.large;
    this.remove(upload);
    upload.state = state;
    this.byState[state].add(upload);
    this.bytesByState[state] += bytes;
    if (state === 'waiting') waiting.add(upload);
    else waiting.delete(upload);
    this.onChange();
  }
}
