/**
 * Clients at three nodes upload, copy, replace, delete, read and list objects, clone volumes from them, copy snapshots
 * to objects, and write to volumes. They mix Swift and S3, and use hashmaps, segments, multipart uploads, multi-deletes
 * and versions. Meanwhile GC runs continuously, and owners, object gateways and whole nodes are killed and paused.
 * Every object and volume must match its client's model at all nodes, and all space must be freed after everything is
 * removed.
 */
import { Prng } from '../../../src/base/index.ts';
import { Violation } from '../../checkers/checker.ts';
import { type Cluster, startCluster } from '../cluster.ts';
import { DiskClient } from '../disk-client.ts';
import { emptyStore } from '../empty-store.ts';
import { CONTAINER, FileClient } from '../file-client.ts';
import { FileFaults } from '../file-faults.ts';
import { requestObject, serveObjects } from '../file-service.ts';
import { countFor, type Soak, type SoakOptions, type SoakResult } from '../soak.ts';
import { MANIFESTS, VERSIONED } from '../uploads.ts';
import { eventually, sleepUntilAborted } from '../wait.ts';

const CLIENTS = 10;
const DISK_CLIENTS = 4;
const NOTE_MS = 10_000;
/** The number of changes between two faults. */
const RESPONSES_BETWEEN_FAULTS = 2 * CLIENTS;
const COLLECTION_TIMEOUT_MS = 60_000;
const FAULTS_A_MINUTE = 10;
/** After the last fault, the clients continue until they have reached these counts. */
const FEWEST_CHANGES_A_MINUTE = 200;
const FEWEST_DISKS_A_MINUTE = 10;
/** Space is freed a minute after the last fault. Shorter runs do not wait for that. */
const LONG_MINUTES = 1;

export const soak: Soak = {
  name: 'objects',
  summary: 'objects and their clones under owner and gateway kills: no lost or torn data, and no leaked space',
  minutes: 10,
  run: async (options) =>
    new ObjectSoak(await startCluster(options.atEnd, ...(options.upArguments ?? [])), options).run(),
};

class ObjectSoak {
  private readonly cluster: Cluster;
  private readonly options: SoakOptions;
  private readonly prng: Prng;
  private readonly ended = new AbortController();
  private readonly faults: FileFaults;
  private clients: readonly FileClient[] = [];
  private diskClients: readonly DiskClient[] = [];
  private collections = 0;
  private violations = 0;

  constructor(cluster: Cluster, options: SoakOptions) {
    this.cluster = cluster;
    this.options = options;
    this.prng = new Prng(options.seed);
    this.faults = new FileFaults(cluster, this.prng.fork(), this.ended.signal);
  }

  async run(): Promise<SoakResult> {
    const { signal, note } = this.options;
    const stop = () => this.ended.abort();
    signal.addEventListener('abort', stop);
    try {
      await this.signIn();
      await this.loop();
      if (!signal.aborted) await this.judge();
    } catch (error) {
      note(this.cluster.logTails());
      if (!(error instanceof Violation)) throw error;
      this.violations++;
      note(`violation found by ${error.checker}: ${error.message}`);
    } finally {
      signal.removeEventListener('abort', stop);
    }
    return this.counts();
  }

  private async signIn(): Promise<void> {
    const { cluster } = this;
    const service = await serveObjects(cluster, CONTAINER);
    const versioning = { method: 'PUT', headers: { 'x-versions-enabled': 'true' }, timeoutMs: COLLECTION_TIMEOUT_MS };
    await requestObject(service, 0, VERSIONED, versioning);
    await requestObject(service, 0, MANIFESTS, { ...versioning, headers: {} });
    const common = () => ({ prng: this.prng.fork(), signal: this.ended.signal });
    this.clients = Array.from(
      { length: CLIENTS },
      (_, place) => new FileClient({ ...service, ...common(), name: `c${place + 1}` }),
    );
    this.diskClients = Array.from(
      { length: DISK_CLIENTS },
      (_, place) => new DiskClient({ cluster, service, ...common(), name: `d${place + 1}` }),
    );
  }

  /** Injects faults under load until the counts are reached or a check fails. */
  private async loop(): Promise<void> {
    const guarded = (work: Promise<void>) =>
      work.catch((error: unknown) => {
        this.ended.abort();
        throw error;
      });
    const work = [
      this.strike(),
      this.collect(),
      this.collect('--now'),
      this.tell(),
      ...[...this.clients, ...this.diskClients].map((client) => client.run()),
    ];
    const results = await Promise.allSettled(work.map(guarded));
    const reasons = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as unknown] : []));
    const reason = reasons.find((each) => each instanceof Violation) ?? reasons[0];
    if (reason !== undefined) throw reason;
  }

  private async strike(): Promise<void> {
    const { signal } = this.ended;
    const { minutes } = this.options;
    while (this.faults.count < countFor(minutes, FAULTS_A_MINUTE) && !signal.aborted) {
      const before = this.changes;
      await this.faults.next();
      await eventually(
        'objects are changed after a fault',
        () => signal.aborted || this.changes >= before + RESPONSES_BETWEEN_FAULTS,
      );
    }
    const isDone = () =>
      this.changes >= countFor(minutes, FEWEST_CHANGES_A_MINUTE) &&
      this.disks >= countFor(minutes, FEWEST_DISKS_A_MINUTE);
    await eventually('the clients have changed enough objects and disks', () => signal.aborted || isDone());
    this.ended.abort();
  }

  /** Runs GC cycles back to back. Faults interrupt some of them. */
  private async collect(...options: string[]): Promise<void> {
    const { signal } = this.ended;
    while (!signal.aborted) {
      const isLong = AbortSignal.timeout(COLLECTION_TIMEOUT_MS);
      const { status } = await this.cluster.cli(['gc', 'run', ...options], {
        signal: AbortSignal.any([signal, isLong]),
      });
      if (status === 0) this.collections++;
    }
  }

  private async tell(): Promise<void> {
    const { signal } = this.ended;
    for (;;) {
      await sleepUntilAborted(NOTE_MS, signal);
      if (signal.aborted) return;
      this.options.note(JSON.stringify(this.counts()));
    }
  }

  /**
   * Checks every node against the clients' models, also after GC and after a restart of all nodes. All nodes must be
   * up.
   */
  private async judge(): Promise<void> {
    await this.cluster.ready();
    await this.audit();
    await this.cluster.killAll();
    await Promise.all(this.cluster.names.map((name) => this.cluster.start(name)));
    await this.cluster.ready();
    await eventually('objects are served again', () => this.serves(0));
    await Promise.all(this.clients.map((client) => client.settle(0)));
    await this.cluster.json('gc', 'run');
    await this.audit();
    for (const command of [
      ['objects', 'check'],
      ['scrub', 'run'],
    ]) {
      const { status, stdout, stderr } = await this.cluster.cli(command);
      if (status !== 0) throw new Violation('index-is-consistent', `${command.join(' ')}: ${stdout}${stderr}`);
    }
    if (this.options.minutes >= LONG_MINUTES) await emptyStore(this.cluster);
  }

  private async audit(): Promise<void> {
    for (const [place, name] of this.cluster.names.entries()) {
      await eventually(`node ${name} serves objects`, () => this.serves(place));
      await Promise.all([...this.clients, ...this.diskClients].map((client) => client.audit(place)));
      await this.count(place);
    }
  }

  private async serves(node: number): Promise<boolean> {
    return (await this.clients[0]!.listed(node, '')) !== null;
  }

  /** The container's counts must match its listing. In-flight requests may still change both. */
  private async count(node: number): Promise<void> {
    const [client] = this.clients as [FileClient];
    await eventually(`the container's counts match its listing at node ${node + 1}`, async () => {
      const rows = await client.listed(node, '');
      const response = await client.ask(node, 'HEAD', CONTAINER, {});
      if (rows === null || typeof response === 'string') return false;
      const bytes = rows.reduce((sum, row) => sum + row.bytes, 0);
      const counts = [response.headers.get('x-container-object-count'), response.headers.get('x-container-bytes-used')];
      return counts.join() === [rows.length, bytes].join();
    });
  }

  private get changes(): number {
    return this.clients.reduce((sum, client) => sum + client.acknowledged, 0);
  }

  private get disks(): number {
    return this.diskClients.reduce((sum, { counts }) => sum + counts.disks, 0);
  }

  private counts(): SoakResult {
    const totals: Record<string, number> = {};
    for (const { counts } of [...this.clients, ...this.diskClients])
      for (const [what, count] of Object.entries(counts)) totals[what] = (totals[what] ?? 0) + count;
    const longestMs = Math.round(Math.max(0, ...this.clients.map((client) => client.longestMs)));
    const { collections, violations } = this;
    return { faults: this.faults.count, collections, ...totals, longestMs, violations };
  }
}
