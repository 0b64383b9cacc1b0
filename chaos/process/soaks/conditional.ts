/**
 * Clients at three nodes compete for a few objects with conditional PUT, POST, COPY and DELETE, and read them, while
 * the owner of the object index, object gateways and whole nodes are killed and paused. The history of each key must be
 * linearizable.
 */
import { Prng } from '../../../src/base/index.ts';
import { Violation } from '../../checkers/checker.ts';
import { checkConditional } from '../../checkers/conditional-register.ts';
import { type Cluster, startCluster } from '../cluster.ts';
import { CONTAINER, ConditionalClient, ConditionalLog, TEMPLATE } from '../conditional-client.ts';
import { FileFaults } from '../file-faults.ts';
import { requestObject, serveObjects } from '../file-service.ts';
import { countFor, type Soak, type SoakOptions, type SoakResult } from '../soak.ts';
import { eventually, sleepUntilAborted } from '../wait.ts';

const CLIENTS = 12;
const KEYS_AT_ONCE = 4;
/** Then the clients move to new keys, so that few requests with unknown outcomes share a key. */
const OPERATIONS_A_SET_OF_KEYS = 500;
const OPERATIONS_A_MINUTE = 5000;
const FAULTS_A_MINUTE = 6;
const OPERATIONS_BETWEEN_FAULTS = 200;
/** A client's pause after a failure, while its gateway restarts. */
const BACK_OFF_MS = 100;

export const soak: Soak = {
  name: 'conditional',
  summary:
    'conditional PUT, POST, COPY and DELETE of shared objects under kills and pauses: ' +
    'the history of each key is linearizable',
  minutes: 10,
  run: async (options) => new ConditionalSoak(await startCluster(options.atEnd), options).run(),
};

class ConditionalSoak {
  private readonly cluster: Cluster;
  private readonly options: SoakOptions;
  private readonly prng: Prng;
  private readonly ended = new AbortController();
  private readonly faults: FileFaults;
  private readonly log = new ConditionalLog();

  constructor(cluster: Cluster, options: SoakOptions) {
    this.cluster = cluster;
    this.options = options;
    this.prng = new Prng(options.seed);
    this.faults = new FileFaults(cluster, this.prng.fork(), AbortSignal.any([this.ended.signal, options.signal]));
  }

  async run(): Promise<SoakResult> {
    const { cluster, log, options } = this;
    let violations = 0;
    try {
      const clients = await this.startClients();
      const work = [this.strike(), ...clients.map((client) => this.drive(client))];
      const results = await Promise.allSettled(work.map((each) => each.finally(() => this.ended.abort())));
      for (const result of results) if (result.status === 'rejected') throw result.reason;
      // Shows an attempt that was applied after the clients had left its key.
      const keys = options.signal.aborted ? [] : new Set(log.history.map(({ key }) => key));
      for (const key of keys) await eventually(`${key} is read`, () => clients[0]!.get(key));
      checkConditional(log.history);
    } catch (error) {
      options.note(cluster.logTails());
      if (!(error instanceof Violation)) throw error;
      violations++;
      options.note(`violation found by ${error.checker}: ${error.message}`);
    }
    return { faults: this.faults.count, ...Object.fromEntries(Object.entries(log.counts).sort()), violations };
  }

  private get isOver(): boolean {
    return this.ended.signal.aborted || this.options.signal.aborted;
  }

  private async startClients(): Promise<ConditionalClient[]> {
    const { cluster, log, prng } = this;
    const service = await serveObjects(cluster, CONTAINER);
    const stored = await requestObject(service, 0, `${CONTAINER}/${TEMPLATE}`, {
      method: 'PUT',
      body: Buffer.from(TEMPLATE),
      timeoutMs: 60_000,
    });
    if (typeof stored === 'string' || stored.status !== 201) throw new Error('the template could not be stored');
    return Array.from(
      { length: CLIENTS },
      (_, at) =>
        new ConditionalClient({ name: `c${at + 1}`, node: at % cluster.names.length, service, log, prng: prng.fork() }),
    );
  }

  private async drive(client: ConditionalClient): Promise<void> {
    while (!this.isOver) {
      const set = Math.floor(this.log.counts.operations / OPERATIONS_A_SET_OF_KEYS);
      const keys = Array.from({ length: KEYS_AT_ONCE }, (_, at) => `key-${set}-${at}`);
      if (!(await client.act(keys))) await sleepUntilAborted(BACK_OFF_MS, this.ended.signal);
    }
  }

  /** Injects faults until there have been enough of them, and enough operations. */
  private async strike(): Promise<void> {
    const { faults, options } = this;
    const { counts } = this.log;
    const isDone = () =>
      faults.count >= countFor(options.minutes, FAULTS_A_MINUTE) &&
      counts.operations >= countFor(options.minutes, OPERATIONS_A_MINUTE);
    while (!this.isOver && !isDone()) {
      await faults.next();
      const enough = counts.operations + OPERATIONS_BETWEEN_FAULTS;
      await eventually('requests succeed after a fault', () => this.isOver || counts.operations >= enough);
      options.note(JSON.stringify({ faults: faults.count, operations: counts.operations, unknown: counts.unknown }));
    }
  }
}
