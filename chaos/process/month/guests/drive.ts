/**
 * A guest's NBD connection. Like QEMU, it reconnects and sends its requests again, and pauses on a full store. Any
 * other error would reach the guest, and is a violation. So is a lost connection, unless its host has failed.
 */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { History } from '../../lifecycle/history.ts';
import { sleep } from '../../wait.ts';
import { type FaultRecord, wasStoreFull } from '../commands.ts';
import type { Month } from '../context.ts';

const RETRY_MS = 500;

export interface DriveContext extends Pick<Month, 'signal' | 'count' | 'violation'> {
  readonly cluster: Pick<Month['cluster'], 'uri'>;
  readonly faults: FaultRecord;
  /** Of the successful attempts since the last reset. */
  maxLatencyMs: number;
}

export class Drive {
  readonly history = new History();
  readonly name: string;
  site: DriveContext['cluster'];
  node: string;
  private readonly context: DriveContext;
  private connection: Promise<NbdClient> | null = null;
  /** When the connection or its last successful request began. An idle guest notices a lost connection late. */
  private aliveMs = performance.now();

  constructor(context: DriveContext, name: string, node: string) {
    this.context = context;
    this.name = name;
    this.site = context.cluster;
    this.node = node;
  }

  /** Repeats a request until it succeeds, also after a violation, so that the model stays exact. */
  async perform<Value>(description: string, request: (client: NbdClient) => Promise<Value>): Promise<Value> {
    const { signal, count, violation } = this.context;
    for (let isReported = false; ; await sleep(RETRY_MS)) {
      signal.throwIfAborted();
      const startedMs = performance.now();
      const subject = `${description} of ${this.name} at ${this.node}`;
      const describe = (outcome: string) => `${subject}, ${Math.round(performance.now() - startedMs)} ms: ${outcome}`;
      if (this.connection === null) this.aliveMs = startedMs;
      this.connection ??= NbdClient.connect(this.site.uri(this.name, this.node), { signal });
      const { connection } = this;
      let client: NbdClient | undefined;
      try {
        client = await connection;
        const value = await request(client);
        this.aliveMs = startedMs;
        this.context.maxLatencyMs = Math.max(this.context.maxLatencyMs, performance.now() - startedMs);
        this.history.add(describe('ok'));
        return value;
      } catch (error) {
        if (!(error instanceof ArchipelagoError) || signal.aborted) throw error;
        const failure = describe(`${error.code}: ${error.message}`);
        this.history.add(failure);
        if (this.isExplained(error, description, startedMs)) count(`guestRetries.${error.code}`);
        else if (!isReported) {
          isReported = true;
          violation('io', failure);
        }
        if (client !== undefined && error.code !== 'unavailable') continue;
        if (this.connection === connection) this.connection = null;
        await client?.close();
      }
    }
  }

  /** No request may be in flight. The next one connects again. */
  async detach(): Promise<void> {
    const { connection } = this;
    this.connection = null;
    await (await connection)?.close();
  }

  private isExplained({ code }: ArchipelagoError, description: string, startedMs: number): boolean {
    const { faults } = this.context;
    if (code === 'unavailable')
      return faults.since(this.aliveMs).some(({ kind, nodes }) => kind === 'host' && nodes.includes(this.node));
    return code === 'no-space' && wasStoreFull(faults, startedMs) && !description.startsWith('read');
  }
}
