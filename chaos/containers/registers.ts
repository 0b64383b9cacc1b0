/**
 * Clients of one volume at all nodes, which read and write sectors at the same time. Each sector is a register that has
 * to be linearizable: what they were told is kept, and judged round by round, since each round has sectors of its own.
 */
import type { Prng } from '../../src/base/index.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { NbdClient } from '../../src/gateway/nbd/client.ts';
import { checkLinearizable, isLinearizable, type Operation } from '../checkers/linearizability.ts';
import { fillSector, SECTOR_BYTES, sectorId } from '../checkers/never-torn-nor-foreign.ts';
import { eventually, sleepUntilAborted } from '../process/wait.ts';

const CLIENTS_A_NODE = 3;
const SECTORS = 24;
/** A round's sectors lie in so many blocks. */
const BLOCKS = 3;
const BLOCK_SECTORS = (4 << 20) / SECTOR_BYTES;
/** Each of a round's blocks is in an area of its own, with room for days of rounds. */
const AREA_SECTORS = 2 ** 30;
export const VOLUME_BYTES = BLOCKS * AREA_SECTORS * SECTOR_BYTES;
const THINK_MS = 25;
const RETRY_MS = 50;
/** After a round all nodes are well. */
const ANSWERED_WITHIN_MS = 30_000;

interface Open extends Omit<Operation, 'return' | 'value' | 'optional'> {
  value: string | undefined;
  return: number;
  optional?: true;
  /** Why it will never be answered. */
  failure?: string;
}

interface Round {
  readonly history: Open[];
  /** The volume has had another owner. */
  hasMoved: boolean;
}

interface Request {
  readonly node: string;
  readonly round: number;
  /** Among the sectors of the round. */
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
  /** The longest time in which nobody had an answer. */
  longestSilenceMs = 0;
  private readonly options: RegistersOptions;
  readonly rounds: Round[] = [{ history: [], hasMoved: false }];
  private writes = 0;
  private lastAnswerMs = performance.now();

  constructor(options: RegistersOptions) {
    this.options = options;
  }

  /** Rejects when something else goes wrong than an answer that does not come. */
  async run(): Promise<void> {
    const clients = this.options.nodes.flatMap((node) =>
      Array.from({ length: CLIENTS_A_NODE }, () => this.client(node, this.options.prng.fork())),
    );
    await Promise.all(clients);
  }

  /** Ends a round, and resolves to its number of requests. Throws a `Violation` when no order explains them. */
  async judge(hasMoved: boolean): Promise<number> {
    const round = this.rounds.at(-1)!;
    round.hasMoved = hasMoved;
    this.rounds.push({ history: [], hasMoved: false });
    const isAnswered = () =>
      round.history.every(
        (operation) => operation.return !== Number.POSITIVE_INFINITY || operation.failure !== undefined,
      );
    await eventually('all requests are answered', isAnswered, ANSWERED_WITHIN_MS);
    check(round);
    return round.history.length;
  }

  /** When the clients have ended: the sectors of each round are as it has left them, whatever came after it. */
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
        this.answered();
        await sleepUntilAborted(THINK_MS * prng.unit(), signal);
      } catch (error) {
        if (!(error instanceof ArchipelagoError)) throw error;
        // Else its node was killed, or is being started.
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
      // It was refused, as by a full store: what it has not done by now it never will.
      if (operation.failure === 'no-space') Object.assign(operation, { return: performance.now(), optional: true });
      throw error;
    }
    operation.return = performance.now();
  }

  private answered(): void {
    const nowMs = performance.now();
    this.answers++;
    this.longestSilenceMs = Math.max(this.longestSilenceMs, nowMs - this.lastAnswerMs);
    this.lastAnswerMs = nowMs;
  }
}

/** The last of a round's blocks is a new one, so that the map changes under each fault. */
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
    // A new owner may do once more what the one before has done and not answered.
    const repeated = () =>
      operations.filter(({ kind }) => kind === 'write').map((write) => ({ ...write, id: -write.id, optional: true }));
    if (hasMoved && !isLinearizable(operations) && isLinearizable([...operations, ...repeated()])) continue;
    checkLinearizable(operations);
  }
}
