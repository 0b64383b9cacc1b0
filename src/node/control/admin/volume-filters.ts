/** The filters that listing and counting volumes share. */
import type { VolumeState } from '../../../api/admin.ts';
import type { Input } from '../../../api/handlers.ts';
import { ArchipelagoError, volumeIdIn } from '../../../base/index.ts';
import { ACCOUNT_LABEL, doubtOf, isHidden, type Registry, type VolumeRecord } from '../../../registry/index.ts';

type Predicate = (record: VolumeRecord) => boolean;

const IS_IN_STATE: Record<VolumeState, Predicate> = {
  owned: ({ owner }) => owner !== null,
  unowned: ({ kind, owner }) => kind === 'volume' && owner === null,
  open: ({ hold }) => hold !== null,
  locked: ({ hold }) => hold?.mode === 'locked',
  doubtful: (record) => doubtOf(record) !== null,
  'lost-writes': ({ lostWrites }) => lostWrites !== undefined,
};

export function statesOf(record: VolumeRecord): VolumeState[] {
  return (Object.keys(IS_IN_STATE) as VolumeState[]).filter((state) => IS_IN_STATE[state](record));
}

/** Returns false for hidden records and unfinished imports. */
export function isListed({ name, importer }: VolumeRecord): boolean {
  return importer === null && !isHidden(name);
}

/** Returns a test for all filters of the query. Throws `not-found` for an unknown origin. */
export function volumeFilter(registry: Registry, query: Input<'countVolumes'>['query']): Predicate {
  const { label, origin, search, kind, owner, account, state, image } = query;
  const tests = [isListed];
  if (kind !== undefined) tests.push((record) => record.kind === kind);
  if (owner !== undefined) tests.push((record) => record.owner?.node === owner);
  if (account !== undefined) tests.push(({ labels }) => labels[ACCOUNT_LABEL] === account);
  if (state !== undefined) tests.push(IS_IN_STATE[state]);
  if (image !== undefined) tests.push((record) => record.image === image);
  if (origin !== undefined) tests.push(hasOrigin(registry, origin));
  if (label !== undefined) tests.push(hasLabel(label));
  if (search) tests.push(hasText(search));
  return (record) => tests.every((test) => test(record));
}

function hasOrigin(registry: Registry, origin: string): Predicate {
  const id = registry.idOf(origin);
  if (id !== null) return ({ originId }) => originId === id;
  const hint = 'if it was removed, use its id, as in id:42';
  throw new ArchipelagoError('not-found', `there is no volume or snapshot '${origin}'`, { hint });
}

function hasLabel(label: string): Predicate {
  const [key = '', value] = label.split(/=(.*)/s);
  return ({ labels }) => labels[key] === value;
}

function hasText(search: string): Predicate {
  const id = volumeIdIn(search);
  const wanted = fold(search);
  const contains = (text: string) => fold(text).includes(wanted);
  return (record) => record.id === id || contains(record.name) || Object.values(record.labels).some(contains);
}

/** Lower-casing turns a sigma at the end of a word into another letter, and a search may end within a word. */
function fold(text: string): string {
  return text.toLowerCase().normalize().replaceAll('ς', 'σ');
}
