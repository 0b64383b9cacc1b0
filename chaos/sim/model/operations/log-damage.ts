/**
 * A log is missing or damaged for a while. Clients read and garbage collection runs; then the operator puts the log
 * back, and everything must be intact.
 */
import type { VolumeId } from '../../../../src/base/index.ts';
import { parseSegment } from '../../../../src/mapper/core/segment.ts';
import { expectedLog, incarnationOf, logOf, type VolumeRecord } from '../../../../src/registry/index.ts';
import { checkEverything } from '../checks.ts';
import type { Operation, Run } from '../run.ts';
import { collect, restart, wait } from './maintenance.ts';
import { download } from './objects.ts';
import { read } from './volumes.ts';

/** Damages a log, and returns the repair; null if this log cannot have such damage. */
type Damage = (run: Run, record: VolumeRecord) => (() => void) | null;

/**
 * Allowance: a recovered registry may lack the record that a log was created. A missing log is then detected only if
 * the volume's record proves it, or if the volume has blocks that this incarnation has written since the last snapshot.
 */
const removeLog: Damage = (run, record) => {
  const content = run.model.contents.get(logOf(record));
  const hasOwnBlocks = incarnationOf(logOf(record)) === run.registry.incarnation && (content?.unshared.size ?? 0) > 0;
  if (expectedLog(record) === null && !hasOwnBlocks && (content?.loggedAt ?? Number.POSITIVE_INFINITY) > run.position)
    return null;
  const { logs } = run.cluster.faults;
  const [id, log] = [logOf(record), logs.get(logOf(record))!];
  logs.delete(id);
  return () => logs.set(id, log);
};

/** Allowance: damage in the last frame of a segment cannot be told from a torn write. */
const flipJournalBit: Damage = (run, record) => {
  const id = logOf(record);
  const { segments } = run.cluster.faults.logs.get(id)!;
  const frames = [...segments].flatMap(([number, { bytes, length }]) =>
    parseSegment(bytes.subarray(0, length), id, number)
      .frames.slice(0, -1)
      .map((frame) => ({ ...frame, number })),
  );
  const frame = run.pick(frames);
  if (frame === undefined) return null;
  const offset = frame.start + run.random.below(frame.end - frame.start);
  return flipUntilRepair(() => segments.get(frame.number)?.bytes, offset);
};

const flipHeaderBit: Damage = (run, record) => {
  const { header } = run.cluster.faults.logs.get(logOf(record))!;
  return header && flipUntilRepair(() => header, run.random.below(header.byteLength));
};

/** The owner may have grown or deleted the bytes by the time of the repair. */
function flipUntilRepair(find: () => Uint8Array | undefined, offset: number): () => void {
  const flip = () => {
    const bytes = find();
    if (bytes !== undefined) bytes[offset]! ^= 0x10;
  };
  flip();
  return flip;
}

async function damageAndRepair(run: Run, event: string, damage: Damage): Promise<void> {
  const { model, registry, cluster } = run;
  // Garbage collection looks only at closed generations, and those of uploads close after a minute.
  if (run.random.chance(0.5)) await wait(run, 80);
  const records = [...registry.records()].filter((record) => cluster.faults.logs.has(logOf(record)));
  const record = run.pick(records.flatMap((each) => (each.kind === 'table' ? [each, each] : [each])));
  const repair = record && damage(run, record);
  if (!repair) return;
  const id: VolumeId = logOf(record);
  run.note(event, `of ${record.name} (log ${id})`);
  run.damaged.add(id);
  const readIt = () => (record.kind === 'table' ? download(run) : read(run, model.disks.get(record.id)));
  if (record.owner !== null && run.random.chance(0.5)) await restart(run, record.owner.node);
  if (run.random.chance(0.5)) await readIt();
  // With `--now`, the owner of the object index would replace its journal by a checkpoint first.
  await collect(run, run.random.chance(0.2));
  if (run.random.chance(0.5)) await readIt();

  run.note('put the log back');
  repair();
  run.damaged.delete(id);
  // An owner that still has the log in memory would hide a loss.
  const owner = registry.byId(record.id)?.owner ?? null;
  if (owner !== null) await restart(run, owner.node);
  await checkEverything(run);
}

/** Leaves data that only a journal refers to. */
const prelude = ['kill and restart', 'write', 'upload', 'upload', 'upload'];

export const LOG_DAMAGE: readonly Operation[] = [
  { name: 'missing log', weight: 1, prelude, perform: (run) => damageAndRepair(run, 'missing log', removeLog) },
  {
    name: 'damaged journal',
    weight: 1,
    prelude,
    perform: (run) => damageAndRepair(run, 'damaged journal', flipJournalBit),
  },
  {
    name: 'damaged log header',
    weight: 0.4,
    perform: (run) => damageAndRepair(run, 'damaged log header', flipHeaderBit),
  },
];
