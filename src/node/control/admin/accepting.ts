/** `volume accept`: the operator's decision to serve a doubtful volume, or one whose log has lost data, as it is. */
import { ArchipelagoError } from '../../../base/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import {
  DOUBT_LABEL,
  doubtOf,
  LOG_END_LEVEL,
  propose,
  type Registry,
  type VolumeRecord,
} from '../../../registry/index.ts';

const PROPOSE = { timeoutMs: 10_000 };

export interface AcceptingOptions {
  readonly raft: Pick<RaftNode, 'propose' | 'readBarrier'>;
  readonly registry: Pick<Registry, 'level' | 'byId'>;
  /** Has the volume's owner open its log. */
  readonly open: (record: VolumeRecord) => Promise<unknown>;
}

export async function acceptVolume(
  options: AcceptingOptions,
  record: VolumeRecord,
  acceptsLoss: boolean,
): Promise<VolumeRecord> {
  const { raft, registry, open } = options;
  const { id, kind } = record;
  const clearMark = () => propose<'label'>(raft, { type: 'label', id, labels: { [DOUBT_LABEL]: null } }, PROPOSE);
  const damage = kind === 'volume' ? await open(record).then(() => null, asDamage) : null;
  // A log that opens keeps its record in the registry, which is what detects a later loss.
  if (damage === null) return clearMark();
  if (!acceptsLoss) {
    const hint =
      'put the log back into the store; if it is missing or too short for good, --i-accept-loss serves what is left';
    throw new ArchipelagoError('corrupt', damage.message, { cause: damage, hint });
  }
  // Below that level, a recovered volume has only the mark. For any other volume, the refusal names the level that it
  // needs.
  if (registry.level >= LOG_END_LEVEL || doubtOf(record) === null) {
    // The attempt to open the log has used an epoch.
    await propose(raft, { type: 'forgetLog', id, epoch: (await latest(options, record)).epoch }, PROPOSE);
  }
  // The owner records the log again when it opens it.
  await open(await clearMark());
  return latest(options, record);
}

async function latest({ raft, registry }: AcceptingOptions, record: VolumeRecord): Promise<VolumeRecord> {
  await raft.readBarrier(PROPOSE);
  return registry.byId(record.id) ?? record;
}

function asDamage(error: unknown): ArchipelagoError {
  if (error instanceof ArchipelagoError && error.code === 'corrupt') return error;
  throw error;
}
