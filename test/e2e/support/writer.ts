/**
 * A client that writes at random and tracks the expected content. Each sector must hold the newest acknowledged write,
 * or a later one that got no response. In-flight requests never overlap, so no other value is valid.
 *
 * It also reads, and verifies every read. After a broken connection or an error, it reads back the ranges of
 * unacknowledged requests and adopts what it finds. Submissions and responses have logical timestamps, so a test can
 * check that a snapshot is a point-in-time image of the volume.
 */
import { connectAsNewClient } from '../../../chaos/process/new-client.ts';
import { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { readContent, SECTOR_BYTES, sectorsFor, sequencesIn, ZEROED } from './content.ts';
import { sleep } from './wait.ts';

const RECONNECT_MS = 50;
const RECONNECT_TIMEOUT_MS = 60_000;

export interface WriterOptions {
  readonly uri: string;
  readonly seed: number;
  /** The source of write sequence numbers. Writers of volumes that share content must share it. */
  readonly sequence?: { next: number };
  /** The initial content of the volume, from another writer or a snapshot. */
  readonly content?: Uint32Array;
  /** The byte range that this writer uses exclusively. Defaults to the whole volume. */
  readonly region?: { readonly start: number; readonly end: number };
  readonly queueDepth?: number;
  readonly requestsPerSecond?: number;
  readonly maxBytes?: number;
  /** Whether to send write-zeroes and trim requests too. */
  readonly zeroes?: boolean;
}

export interface Change {
  readonly kind: 'write' | 'zero' | 'trim';
  readonly sequence: number;
  readonly sector: number;
  readonly sectors: number;
  /** The value of its sectors after the change: its sequence number, or `ZEROED`. */
  readonly value: number;
  /** Logical timestamps in the total order of submissions and responses. */
  readonly submitted: number;
  acknowledgedAt: number | null;
}

/** The content at `record` and the changes until `endRecording`, which bound a snapshot taken in between. */
export interface Recording {
  readonly content: Uint32Array;
  readonly changes: Change[];
}

export class Writer {
  /** For each sector, the newest write that was acknowledged or read back. */
  readonly content: Uint32Array;
  /** The errors that the server returned. */
  readonly errors: ArchipelagoError[] = [];
  /** The number of successful requests. */
  acknowledged = 0;
  /** The number of broken connections. */
  disconnects = 0;
  private readonly options: WriterOptions;
  private readonly prng: Prng;
  private readonly sequence: { next: number };
  private client: NbdClient;
  private connecting: Promise<void> | null = null;
  /** The writer's region, in sectors. */
  private readonly first: number;
  private readonly end: number;
  private readonly busy: Uint8Array;
  /** Changes with an unknown outcome, because the request or its connection failed. */
  private unknown: Change[] = [];
  private readonly inFlight = new Set<Change>();
  private recordings: Recording[] = [];
  private clockTick = 0;
  private stopping = false;
  private reconnects = true;
  private nextRequestMs = 0;
  private work: Promise<unknown> = Promise.resolve();
  private failure: Error | null = null;

  private constructor(options: WriterOptions, client: NbdClient) {
    this.options = options;
    this.client = client;
    this.prng = new Prng(options.seed);
    this.sequence = options.sequence ?? { next: 1 };
    this.content = new Uint32Array(client.sizeBytes / SECTOR_BYTES);
    if (options.content) this.content.set(options.content);
    this.first = (options.region?.start ?? 0) / SECTOR_BYTES;
    this.end = (options.region?.end ?? client.sizeBytes) / SECTOR_BYTES;
    this.busy = new Uint8Array(this.content.length);
  }

  /** Attaches, and does not write yet. */
  static async attach(options: WriterOptions): Promise<Writer> {
    return new Writer(options, await NbdClient.connect(options.uri));
  }

  /** Attaches and starts to write. */
  static async start(options: WriterOptions): Promise<Writer> {
    const writer = await Writer.attach(options);
    writer.resume();
    return writer;
  }

  resume(): void {
    this.stopping = false;
    this.nextRequestMs = performance.now();
    this.work = Promise.all(Array.from({ length: this.options.queueDepth ?? 6 }, () => this.loop()));
    this.work.catch((error: unknown) => {
      this.failure ??= error as Error;
      this.stopping = true;
    });
  }

  /** Waits for in-flight requests. Rejects if any read returned unexpected data. */
  async pause(): Promise<void> {
    this.stopping = true;
    // The error is kept in `failure`.
    await this.work.catch(() => undefined);
    if (this.failure) throw this.failure;
  }

  /** Makes the writer stop instead of reconnecting when the connection breaks. Call it before killing the cluster. */
  expectTheEnd(): void {
    this.reconnects = false;
  }

  /** Stops writing and detaches. */
  async stop(): Promise<void> {
    await this.pause();
    await this.client.close();
  }

  /** Resolves when `count` more requests have succeeded. */
  async progress(count: number, timeoutMs = 60_000): Promise<void> {
    const goal = this.acknowledged + count;
    const deadline = performance.now() + timeoutMs;
    while (this.acknowledged < goal) {
      if (this.failure) throw this.failure;
      if (performance.now() > deadline)
        throw new Error(
          `only ${this.acknowledged + count - goal} of ${count} requests succeeded within ${timeoutMs} ms`,
        );
      await sleep(10);
    }
  }

  async flush(): Promise<void> {
    await this.client.flush();
  }

  // ---- request loop ----

  private async loop(): Promise<void> {
    while (!this.stopping) {
      await this.pace();
      if (this.stopping) return;
      try {
        await this.one();
      } catch (error) {
        if (!(error instanceof ArchipelagoError)) throw error;
        if (isServerError(error)) this.errors.push(error);
        else if (!this.reconnects) return;
        await this.recover(isServerError(error));
      }
    }
  }

  private async pace(): Promise<void> {
    const now = performance.now();
    this.nextRequestMs = Math.max(this.nextRequestMs, now - 100) + 1000 / (this.options.requestsPerSecond ?? 250);
    if (this.nextRequestMs > now) await sleep(this.nextRequestMs - now);
  }

  private async one(): Promise<void> {
    const { client } = this;
    if (this.prng.chance(0.02)) {
      await this.counted(client.flush());
      return;
    }
    const range = this.pick();
    if (range === null) return;
    const { sector, sectors } = range;
    this.busy.fill(1, sector, sector + sectors);
    if (this.prng.chance(0.2))
      await this.readBack(client, sector, sectors).finally(() => this.busy.fill(0, sector, sector + sectors));
    else await this.change(client, sector, sectors);
  }

  /** Picks a random range that no in-flight request overlaps. Sizes are distributed on a logarithmic scale. */
  private pick(): { sector: number; sectors: number } | null {
    const most = (this.options.maxBytes ?? 1 << 20) / SECTOR_BYTES;
    for (let attempt = 0; attempt < 20; attempt++) {
      const sectors = Math.min(
        this.end - this.first,
        Math.max(1, Math.floor(8 * (most / 8) ** (this.prng.unit() ** 2))),
      );
      // Mostly aligned to 4 KiB, sometimes only to a sector.
      const unit = this.prng.chance(0.8) ? 8 : 1;
      const sector = this.first + Math.floor(this.prng.below(this.end - this.first - sectors + 1) / unit) * unit;
      if (!this.busy.subarray(sector, sector + sectors).includes(1)) return { sector, sectors };
    }
    return null;
  }

  private async change(client: NbdClient, sector: number, sectors: number): Promise<void> {
    const kind =
      this.options.zeroes === true && this.prng.chance(0.15) ? (this.prng.chance(0.5) ? 'zero' : 'trim') : 'write';
    const sequence = this.sequence.next++;
    const change: Change = {
      kind,
      sequence,
      sector,
      sectors,
      value: kind === 'write' ? sequence : ZEROED,
      submitted: ++this.clockTick,
      acknowledgedAt: null,
    };
    for (const recording of this.recordings) recording.changes.push(change);
    this.inFlight.add(change);
    const offset = sector * SECTOR_BYTES;
    const length = sectors * SECTOR_BYTES;
    const fua = this.prng.chance(0.02);
    try {
      if (kind === 'write') await this.counted(client.write(offset, sectorsFor(sequence, offset, length), { fua }));
      else if (kind === 'zero') await this.counted(client.zero(offset, length, { fua }));
      else await this.counted(client.trim(offset, length));
    } catch (error) {
      // Its sectors stay busy until `settle` has read them back.
      this.unknown.push(change);
      throw error;
    } finally {
      this.inFlight.delete(change);
    }
    change.acknowledgedAt = ++this.clockTick;
    this.content.fill(change.value, sector, sector + sectors);
    this.busy.fill(0, sector, sector + sectors);
  }

  private async readBack(client: NbdClient, sector: number, sectors: number): Promise<void> {
    const offset = sector * SECTOR_BYTES;
    const found = sequencesIn((await this.counted(client.read(offset, sectors * SECTOR_BYTES))) as Buffer, offset);
    this.compare(found, sector, []);
  }

  private async counted<Value>(request: Promise<Value>): Promise<Value> {
    const value = await request;
    this.acknowledged++;
    return value;
  }

  private compare(found: Uint32Array, sector: number, unacknowledged: readonly Change[]): void {
    for (let place = 0; place < found.length; place++) {
      const at = sector + place;
      if (found[place] === this.content[at] || at < this.first || at >= this.end) continue;
      if (unacknowledged.some((change) => covers(change, at) && change.value === found[place])) continue;
      throw new Error(
        `the sector at byte ${at * SECTOR_BYTES} holds write ${found[place]}; ` +
          `the newest acknowledged one is ${this.content[at]}` +
          `, unacknowledged are ${
            unacknowledged
              .filter((change) => covers(change, at))
              .map((change) => change.sequence)
              .join(', ') || 'none'
          }`,
      );
    }
  }

  // ---- after errors and broken connections ----

  private async recover(connected: boolean): Promise<void> {
    try {
      if (connected) await this.settle();
      else await this.reconnect();
    } catch (error) {
      // The connection broke, perhaps again: the next request notices.
      if (!(error instanceof ArchipelagoError)) throw error;
    }
  }

  private reconnect(): Promise<void> {
    this.connecting ??= this.connectAgain().finally(() => {
      this.connecting = null;
    });
    return this.connecting;
  }

  private async connectAgain(): Promise<void> {
    this.disconnects++;
    await this.client.close();
    const deadline = performance.now() + RECONNECT_TIMEOUT_MS;
    for (;;) {
      try {
        this.client = await NbdClient.connect(this.options.uri);
        break;
      } catch (error) {
        if (performance.now() > deadline)
          throw new Error(`no connection for ${RECONNECT_TIMEOUT_MS} ms`, { cause: error });
        await sleep(RECONNECT_MS);
      }
    }
    await this.settle();
  }

  /** Reads back the ranges of changes with an unknown outcome, and adopts the result as the expected content. */
  private async settle(): Promise<void> {
    for (let change = this.unknown.shift(); change; change = this.unknown.shift()) {
      const { sector, sectors } = change;
      const offset = sector * SECTOR_BYTES;
      try {
        const found = sequencesIn((await this.client.read(offset, sectors * SECTOR_BYTES)) as Buffer, offset);
        this.compare(found, sector, [change]);
        this.content.set(found, sector);
        this.busy.fill(0, sector, sector + sectors);
      } catch (error) {
        this.unknown.push(change);
        throw error;
      }
    }
  }

  /** Attaches again after a restart, and verifies the whole volume. */
  async verifyAndReattach(uri = this.options.uri): Promise<void> {
    await this.pause();
    await this.client.close();
    this.client = await connectAsNewClient(uri);
    this.reconnects = true;
    const found = await readContent(this.client);
    this.compare(found, 0, this.unknown);
    this.content.set(found.subarray(this.first, this.end), this.first);
    this.unknown = [];
    this.busy.fill(0);
  }

  /** Verifies the whole volume through any node. The writer must be paused. */
  async verify(uri = this.options.uri): Promise<void> {
    const client = await NbdClient.connect(uri);
    try {
      this.compare(await readContent(client), 0, this.unknown);
    } finally {
      await client.close();
    }
  }

  // ---- snapshots ----

  /** Starts a recording. Call it right before requesting a snapshot. */
  record(): Recording {
    const recording: Recording = { content: this.content.slice(), changes: [...this.inFlight, ...this.unknown] };
    this.recordings.push(recording);
    return recording;
  }

  /** Ends a recording. Call it when the snapshot request has completed. */
  endRecording(recording: Recording): void {
    this.recordings = this.recordings.filter((each) => each !== recording);
  }
}

/**
 * Checks that a snapshot is a point-in-time image within a recording. It must hold every write acknowledged before the
 * recording, and no write that was never submitted. If it holds a write, it must also hold every write acknowledged
 * before that one was submitted.
 */
export function checkSnapshot(found: Uint32Array, { content, changes }: Recording): void {
  let lastSubmitted = 0;
  const histories = new Map<number, Change[]>();
  for (const change of changes) {
    for (let sector = change.sector; sector < change.sector + change.sectors; sector++) {
      const history = histories.get(sector);
      if (history) history.push(change);
      else histories.set(sector, [change]);
    }
  }
  for (let sector = 0; sector < found.length; sector++) {
    if (found[sector] === content[sector]) continue;
    const change = histories.get(sector)?.find(({ value }) => value === found[sector]);
    if (!change)
      throw new Error(
        `sector ${sector} of the snapshot holds write ${found[sector]}, not ${content[sector]} or one submitted later`,
      );
    lastSubmitted = Math.max(lastSubmitted, change.submitted);
  }
  for (const [sector, history] of histories) {
    const due = history
      .filter(({ acknowledgedAt }) => acknowledgedAt !== null && acknowledgedAt < lastSubmitted)
      .at(-1);
    if (!due) continue;
    const from = history.indexOf(due);
    if (!history.slice(from).some(({ value }) => value === found[sector])) {
      throw new Error(
        `sector ${sector} of the snapshot holds write ${found[sector]}; ` +
          `it lacks ${due.sequence}, but has one that was submitted after that was acknowledged`,
      );
    }
  }
}

function covers(change: Change, sector: number): boolean {
  return change.sector <= sector && sector < change.sector + change.sectors;
}

/** Returns true if the error is a response from the server, so the connection is still usable. */
function isServerError(error: ArchipelagoError): boolean {
  return error.message.includes(' failed: ');
}
