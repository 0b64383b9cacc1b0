/**
 * Clients of one volume at all nodes, which read and write sectors concurrently. Each sector is a register that must be
 * linearizable. The history is checked round by round, since each round uses its own sectors.
 */
import type { Prng } from '../../src/base/index.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import { checkLinearizable, isLinearizable, type Operation } from '../checkers/linearizability.ts';
import { fillSector, SECTOR_BYTES, sectorId } from '../checkers/never-torn-nor-foreign.ts';
import { eventually, sleepUntilAborted } from '../process/wait.ts';

const CLIENTS_A_NODE = 3;
const SECTORS = 24;
/** The number of blocks that hold a round's sectors. */
const BLOCKS = 3;
const BLOCK_SECTORS = (4 << 20) / SECTOR_BYTES;
/** Each of a round's blocks is in a separate area, which is large enough for days of rounds. */
const AREA_SECTORS = 2 ** 30;
export const VOLUME_BYTES = BLOCKS * AREA_SECTORS * SECTOR_BYTES;
const THINK_MS = 25;
const RETRY_MS = 50;
/** All nodes are healthy after a round. */
const RESPONSE_TIMEOUT_MS = 30_000;

interface Open extends Omit<Operation, 'return' | 'value' | 'optional'> {
  value: string | undefined;
  return: number;
  optional?: true;
  /** The reason why the request will never get a response. */
  failure?: string;
}

interface Round {
  readonly history: Open[];
  /** True if the volume's owner has changed. */
  hasMoved: boolean;
}

interface Request {
  readonly node: string;
  readonly round: number;
  /** An index into the sectors of the round. */
  readonly place: number;
  readonly kind: Operation['kind'];
}

export interface RegistersOptions {
  readonly nodes: readonly string[];
  readonly uri: (node: string) => string;
  readonly prng: Prng;
  readonly signal: AbortSignal;
}

export class Registers {
  answers = 0;
  /** The longest interval in which no client got a response. */
  longestSilenceMs = 0;
  private readonly options: RegistersOptions;
  readonly rounds: Round[] = [{ history: [], hasMoved: false }];
  private writes = 0;
  private lastResponseMs = performance.now();

  constructor(options: RegistersOptions) {
    this.options = options;
  }

  /** Rejects on any failure other than a missing response. */
  async run(): Promise<void> {
    const clients = this.options.nodes.flatMap((node) =>
      Array.from({ length: CLIENTS_A_NODE }, () => this.client(node, this.options.prng.fork())),
    );
    await Promise.all(clients);
  }

  /** Ends a round and returns its number of requests. Throws a `Violation` if the history is not linearizable. */
  async judge(hasMoved: boolean): Promise<number> {
    const round = this.rounds.at(-1)!;
    round.hasMoved = hasMoved;
    this.rounds.push({ history: [], hasMoved: false });
    const isComplete = () =>
      round.history.every(
        (operation) => operation.return !== Number.POSITIVE_INFINITY || operation.failure !== undefined,
      );
    await eventually('all requests have completed', isComplete, RESPONSE_TIMEOUT_MS);
    check(round);
    return round.history.length;
  }

  /** Checks that later rounds did not change the sectors of earlier ones. Call it after the clients have stopped. */
  async audit(): Promise<void> {
    const { nodes, uri } = this.options;
    for (const node of nodes) {
      const client = await NbdClient.connect(uri(node));
      for (const round of this.rounds.keys())
        await Promise.all(
          Array.from({ length: SECTORS }, (_, place) => this.request(client, { node, round, place, kind: 'read' })),
        );
      await client.close();
    }
    for (const round of this.rounds) check(round);
  }

  private async client(node: string, prng: Prng): Promise<void> {
    const { uri, signal } = this.options;
    let client: NbdClient | null = null;
    while (!signal.aborted) {
      try {
        client ??= await NbdClient.connect(uri(node), { signal });
        await this.request(client, {
          node,
          round: this.rounds.length - 1,
          place: prng.below(SECTORS),
          kind: prng.chance(0.5) ? 'read' : 'write',
        });
        this.recordResponse();
        await sleepUntilAborted(THINK_MS * prng.unit(), signal);
      } catch (error) {
        if (!(error instanceof ArchipelagoError)) throw error;
        // Otherwise its node was killed, or is starting.
        if (error.code !== 'no-space') client = null;
        await sleepUntilAborted(RETRY_MS, signal);
      }
    }
    await client?.close();
  }

  private async request(client: NbdClient, { node, round, place, kind }: Request): Promise<void> {
    const { history } = this.rounds[round]!;
    const sector = sectorOf(round, place);
    const words = new Uint32Array(SECTOR_BYTES / 4);
    const bytes = new Uint8Array(words.buffer);
    const write = kind === 'write' ? ++this.writes : 0;
    if (kind === 'write') fillSector(words, 0, write, sector);
    const operation: Open = {
      id: history.length + 1,
      node,
      kind,
      key: `sector ${sector}`,
      value: kind === 'write' ? String(write) : undefined,
      call: performance.now(),
      return: Number.POSITIVE_INFINITY,
    };
    history.push(operation);
    try {
      if (kind === 'write') await client.write(sector * SECTOR_BYTES, bytes);
      else operation.value = shown(await client.read(sector * SECTOR_BYTES, SECTOR_BYTES), sector);
    } catch (error) {
      operation.failure = ArchipelagoError.from(error, kind).code;
      // The write was refused, for example by a full store. It cannot take effect after this point.
      if (operation.failure === 'no-space') Object.assign(operation, { return: performance.now(), optional: true });
      throw error;
    }
    operation.return = performance.now();
  }

  private recordResponse(): void {
    const nowMs = performance.now();
    this.answers++;
    this.longestSilenceMs = Math.max(this.longestSilenceMs, nowMs - this.lastResponseMs);
    this.lastResponseMs = nowMs;
  }
}

/** The last block of each round is new, so that the map changes during every fault. */
function sectorOf(round: number, place: number): number {
  const [block, within] = [place % BLOCKS, Math.floor(place / BLOCKS)];
  const start = block === BLOCKS - 1 ? round * BLOCK_SECTORS : round * (SECTORS / BLOCKS);
  return block * AREA_SECTORS + start + within;
}

function shown(bytes: Uint8Array, sector: number): string | undefined {
  const copy = Uint8Array.from(bytes);
  const write = sectorId(new Uint32Array(copy.buffer), 0, sector);
  return write === 0 ? undefined : String(write);
}

function check({ history, hasMoved }: Round): void {
  for (const operations of Map.groupBy(history, ({ key }) => key).values()) {
    // A new owner may repeat a write that the previous owner applied but did not acknowledge.
    const repeated = () =>
      operations.filter(({ kind }) => kind === 'write').map((write) => ({ ...write, id: -write.id, optional: true }));
    if (hasMoved && !isLinearizable(operations) && isLinearizable([...operations, ...repeated()])) continue;
    checkLinearizable(operations);
  }
}
