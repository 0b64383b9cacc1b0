/** Clients that write, discard and verify volumes, and that verify snapshots. */
import { ArchipelagoError, EMPTY, type ErrorCode, SECTOR_BYTES } from '../../../src/base/index.ts';
import { type Device, IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import { bytesOf, CELL_BYTES, valueIn } from '../model/cells.ts';
import type { Node } from '../model/cluster/node.ts';
import { submit } from '../ownership/io.ts';
import type { Run } from './run.ts';

export const BLOCK_BYTES = 64 << 10;
export const BLOCKS = 4;
/** The sectors of each block that clients use. */
const CELL_SECTORS = [0, 16, 72];
/** No client reads this byte of a block object. */
export const UNUSED_OFFSET = SECTOR_BYTES;
const CELLS = [...Array(BLOCKS * CELL_SECTORS.length).keys()];
/** The errors of a node that is dead, paused or waiting for a stalled pool. */
const EXCUSED: readonly ErrorCode[] = ['timeout', 'unavailable'];

const blockOf = (cell: number) => Math.floor(cell / CELL_SECTORS.length);
const offsetOf = (cell: number) =>
  blockOf(cell) * BLOCK_BYTES + CELL_SECTORS[cell % CELL_SECTORS.length]! * SECTOR_BYTES;

export class Disk {
  readonly name: string;
  readonly kind: 'volume' | 'snapshot';
  /** For each cell, the values that a read may return. */
  readonly cells: Set<number>[];
  /** The values of failed writes, which may take effect at any later time. */
  readonly doubtful = CELLS.map(() => new Set<number>());
  /** The snapshots that are being taken. They may include any write that starts meanwhile. */
  readonly pending = new Set<Disk>();
  isRemoved = false;

  constructor(name: string, kind: Disk['kind'], origin?: Disk) {
    this.name = name;
    this.kind = kind;
    this.cells = CELLS.map((cell) => new Set(origin?.cells[cell] ?? [0]));
  }
}

/** The only client of a volume. It moves from node to node. */
export async function runGuest(run: Run, disk: Disk, isActive: () => boolean): Promise<void> {
  const { random } = run;
  for (let node = run.anyNode(); isActive(); await run.sleep(100 * random.unit())) {
    node = (random.chance(0.8) && run.cluster.nodes.get(node.name)) || run.anyNode();
    await attached(run, node, disk, async (device, ended) => {
      for (let count = 0; count < 6 && !ended.aborted; count++) {
        const cell = run.pick(CELLS)!;
        await (random.chance(0.5) ? read(run, disk, device, cell, ended) : change(run, disk, device, cell, ended));
        await run.sleep(30 * random.unit());
      }
    });
  }
}

export function verify(run: Run, disk: Disk): Promise<void> {
  return attached(run, run.anyNode(), disk, (device, ended) =>
    Promise.all(CELLS.map((cell) => read(run, disk, device, cell, ended))),
  );
}

/** The signal aborts once the client has given up, after which `work` must not use its results. */
async function attached(
  run: Run,
  node: Node,
  disk: Disk,
  work: (device: Device, ended: AbortSignal) => Promise<unknown>,
) {
  const ended = new AbortController();
  const wasDisturbed = run.isDisturbed;
  const session = async () => {
    const device = await node.data.devices.attach(disk.name);
    await work(device, ended.signal).finally(() => device.close());
  };
  const outcome = await run.at(node, session());
  ended.abort();
  if (!(outcome instanceof ArchipelagoError) || disk.isRemoved) return;
  const text = `I/O of ${disk.name} at ${node.name} fails with ${outcome.code}: ${outcome.message}`;
  if (!wasDisturbed || !EXCUSED.includes(outcome.code)) run.violate('available', text);
  run.note('excused I/O error', text);
}

async function read(run: Run, disk: Disk, device: Device, cell: number, ended: AbortSignal): Promise<void> {
  const bytes = new Uint8Array(CELL_BYTES).fill(0xee);
  await submit(device, IO_READ, offsetOf(cell), bytes);
  if (ended.aborted || disk.isRemoved) return;
  const [value, allowed] = [valueIn(bytes), disk.cells[cell]!];
  if (!allowed.has(value))
    run.violate('correct-data', `cell ${cell} of ${disk.name} reads ${value}, not ${[...allowed].join(' or ')}`);
  if (disk.kind === 'snapshot') disk.cells[cell] = new Set([value]);
  run.count('verified read');
}

/** Writes a cell, or discards it or its whole block. */
async function change(run: Run, disk: Disk, device: Device, cell: number, ended: AbortSignal): Promise<void> {
  const isDiscard = run.random.chance(0.2);
  const isWhole = isDiscard && run.random.chance(0.5);
  const cells = isWhole ? CELLS.filter((other) => blockOf(other) === blockOf(cell)) : [cell];
  const value = isDiscard ? 0 : run.uniqueNumber();
  const fresh = cells.filter((each) => !disk.doubtful[each]!.has(value));
  for (const each of cells) {
    for (const affected of [disk, ...disk.pending]) affected.cells[each]!.add(value);
    disk.doubtful[each]!.add(value);
  }
  const data = isWhole ? new Uint8Array(BLOCK_BYTES) : bytesOf(value);
  await submit(device, isDiscard ? IO_ZERO : IO_WRITE, offsetOf(cells[0]!), data);
  await submit(device, IO_FLUSH, 0, EMPTY);
  if (ended.aborted) return;
  for (const each of fresh) disk.doubtful[each]!.delete(value);
  for (const each of cells) disk.cells[each] = new Set([value, ...disk.doubtful[each]!]);
  run.count('acknowledged write');
}
