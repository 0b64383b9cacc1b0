/** An NBD client that keeps the byte model up to date. It accepts no I/O error, unless its connection had to end. */
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { NbdClient } from '../../../src/nbd/client.ts';
import { connectAsNewClient } from '../new-client.ts';
import { sleep } from '../wait.ts';
import { attempt, backOff, command, RETRY_MS } from './commands.ts';
import { type Range, stampedBytes, ZEROS } from './content.ts';
import { type Volume, VolumeViolation } from './model.ts';
import type { Operator } from './operator.ts';
import { pick, randomRange } from './random.ts';

const WRITE_KINDS = ['write', 'write', 'write', 'write', 'fua', 'zero', 'trim'] as const;
export type WriteKind = (typeof WRITE_KINDS)[number];
/** A process closes its connections before it has exited. */
const EXIT_MS = 5000;

export class Guest {
  readonly node: string;
  private readonly operator: Operator;
  private readonly volume: Volume;
  private readonly client: NbdClient;
  /** True if the guest's data process has died, or a command has disconnected the guest. */
  private readonly isEvicted: () => boolean;

  private constructor(operator: Operator, volume: Volume, node: string, client: NbdClient, isEvicted: () => boolean) {
    this.operator = operator;
    this.volume = volume;
    this.node = node;
    this.client = client;
    this.isEvicted = isEvicted;
  }

  /** Waits for the node if it is down. */
  static async attach(operator: Operator, volume: Volume, node = operator.anyNode()): Promise<Guest> {
    const { cluster } = operator.site;
    for (let failures = 0; ; await backOff(++failures)) {
      const [pid, { name, disconnects, content }] = [cluster.dataPid(node), volume];
      const connect = () => connectAsNewClient(cluster.uri(name, node), { signal: operator.retired.signal });
      const client = await attempt(operator, volume, `attach ${name} at ${node}`, [], connect);
      if (client instanceof ArchipelagoError) continue;
      if (client.sizeBytes !== content.sizeBytes)
        throw new VolumeViolation(
          'state',
          volume,
          `${node} serves ${client.sizeBytes} bytes, not ${content.sizeBytes}`,
        );
      const isEvicted = () => cluster.dataPid(node) !== pid || volume.disconnects !== disconnects;
      return new Guest(operator, volume, node, client, isEvicted);
    }
  }

  async wasEvicted(): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < EXIT_MS && !this.isEvicted(); waitedMs += RETRY_MS) await sleep(RETRY_MS);
    return this.isEvicted();
  }

  /** Returns false if the guest was evicted. Each sector then has the old or the new data. */
  async write(
    range = randomRange(this.operator.prng, this.volume),
    kind: WriteKind = pick(this.operator.prng, WRITE_KINDS),
  ): Promise<boolean> {
    const { operator, volume, client } = this;
    const number = operator.site.count('writes');
    const stamp = kind === 'zero' || kind === 'trim' ? ZEROS : number;
    volume.content.beginWrite(range, stamp);
    const isDone = await this.perform(`${kind} #${number}`, range, async () => {
      if (kind === 'zero' || kind === 'trim') await client[kind](range.offset, range.length);
      else await client.write(range.offset, stampedBytes(range, stamp), { fua: kind === 'fua' });
      if (operator.prng.chance(0.3)) await client.flush();
    });
    if (isDone) volume.content.acknowledgeWrite(range, stamp);
    // The write may still be in flight at the owner.
    else await disconnect(operator, volume);
    return isDone;
  }

  /** Requires that the node refuses a write. */
  async expectReadOnly(): Promise<void> {
    const { operator, volume, client, node } = this;
    const range = randomRange(operator.prng, volume);
    await this.perform('forbidden write', range, () =>
      client.write(range.offset, stampedBytes(range, operator.site.count('writes'))).then(
        () => Promise.reject(new VolumeViolation('exclusion', volume, `${node} has accepted a write`)),
        (error: ArchipelagoError) => (error.code === 'read-only' ? undefined : Promise.reject(error)),
      ),
    );
  }

  /** Checks a range, while another guest may write. Returns false if the guest was evicted. */
  read(range = randomRange(this.operator.prng, this.volume)): Promise<boolean> {
    return this.perform('read', range, async () => {
      const [data, content] = await this.volume.content.during(() => this.client.read(range.offset, range.length));
      this.check(content.observe(range.offset, data));
    });
  }

  /** Checks all bytes, and resolves the unknown outcomes in the model. No write may be in flight. */
  readAll(): Promise<boolean> {
    const { content } = this.volume;
    return this.perform('read', { offset: 0, length: content.sizeBytes }, async () =>
      this.check(content.observe(0, await this.client.read(0, content.sizeBytes))),
    );
  }

  detach(): Promise<void> {
    this.volume.history.add(`detach ${this.volume.name} at ${this.node}`);
    return this.client.close();
  }

  private check(problem: string | null): void {
    this.operator.site.count('reads');
    if (problem !== null) throw new VolumeViolation('content', this.volume, `at ${this.node}, ${problem}`);
  }

  private async perform(verb: string, { offset, length }: Range, request: () => Promise<void>): Promise<boolean> {
    const { volume } = this;
    const description = `${verb} ${volume.name} ${offset}..${offset + length} at ${this.node}`;
    const startedMs = performance.now();
    const record = (outcome: string) =>
      volume.history.add(`${description}: ${outcome} after ${Math.round(performance.now() - startedMs)} ms`);
    try {
      await this.operator.site.requests.track(volume, description, request());
      record('ok');
      return true;
    } catch (error) {
      record((error as Error).message);
      if (!(error instanceof ArchipelagoError)) throw error;
      if (error.code === 'unavailable' && (await this.wasEvicted())) return false;
      throw new VolumeViolation('io', volume, `${description} failed with ${error.code}: ${error.message}`);
    }
  }
}

/** Repeats `work` with a new guest until it returns true. */
export async function withGuest(
  operator: Operator,
  volume: Volume,
  work: (guest: Guest) => Promise<boolean>,
  node?: string,
): Promise<void> {
  for (;;) {
    const guest = await Guest.attach(operator, volume, node);
    const isDone = await work(guest);
    await guest.detach();
    if (isDone) return;
  }
}

export async function disconnect(operator: Operator, volume: Volume): Promise<void> {
  volume.disconnects++;
  await command(operator, volume, 'disconnectClients', { name: volume.name, body: {} });
  volume.disconnects++;
}
