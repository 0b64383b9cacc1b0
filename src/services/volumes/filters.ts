/** The filters that listing and counting volumes share. */
import type { VolumeState } from '../../api/admin.ts';
import type { Input } from '../../api/handlers.ts';
import { ArchipelagoError, type VolumeId, volumeIdIn } from '../../base/index.ts';
import {
  ACCOUNT_LABEL,
  doubtOf,
  type IdLookup,
  isHidden,
  type Registry,
  type VolumeRecord,
} from '../../registry/index.ts';

type Predicate = (record: VolumeRecord) => boolean;
type Query = Input<'countVolumes'>['query'];

/** A group of this many records takes too long to sort at once. Its members are found by a scan in slices. */
const MAX_SORTED = 4096;

const IS_IN_STATE: Record<VolumeState, Predicate> = {
  owned: ({ owner }) => owner !== null,
  unowned: ({ kind, owner }) => kind === 'volume' && owner === null,
  open: ({ hold }) => hold !== null,
  locked: ({ hold }) => hold?.mode === 'locked',
  doubtful: (record) => doubtOf(record) !== null,
  'lost-writes': ({ lostWrites }) => lostWrites !== undefined,
  protected: (record) => record.protected === true,
};

export function statesOf(record: VolumeRecord): VolumeState[] {
  return (Object.keys(IS_IN_STATE) as VolumeState[]).filter((state) => IS_IN_STATE[state](record));
}

/** Returns false for hidden records and unfinished imports. */
export function isListed({ name, importer }: VolumeRecord): boolean {
  return importer === null && !isHidden(name);
}

/** Returns a test for all filters of the query. Throws `not-found` for an unknown origin. */
export function volumeFilter(registry: Registry, query: Query): Predicate {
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

/**
 * Returns records in name order, as of this call, among which are all matches of the query after the name `after`. They
 * come from the most selective index that applies.
 */
export function candidatesOf(registry: Registry, query: Query, after = ''): readonly VolumeRecord[] {
  const { label, origin, owner, account } = query;
  const { indexes } = registry;
  let best: VolumeId[] | null = null;
  const consider = <Key>(index: IdLookup<Key>, key: Key | null | undefined) => {
    if (key != null && index.count(key) < (best?.length ?? MAX_SORTED)) best = index.ids(key);
  };
  consider(indexes.byNode, owner);
  consider(indexes.byLabel(ACCOUNT_LABEL), account);
  if (origin !== undefined) consider(indexes.byOrigin, registry.idOf(origin));
  if (label !== undefined) {
    const [key, value] = splitLabel(label);
    consider(indexes.byLabel(key), value);
  }
  if (best === null) return registry.sortedRecords(after);
  const records = registry.byIds(best).filter(({ name }) => name > after);
  return records.sort((a, b) => (a.name < b.name ? -1 : 1));
}

function splitLabel(label: string): [string, string | undefined] {
  const [key = '', value] = label.split(/=(.*)/s);
  return [key, value];
}

function hasOrigin(registry: Registry, origin: string): Predicate {
  const id = registry.idOf(origin);
  if (id !== null) return ({ originId }) => originId === id;
  const hint = 'if it was removed, use its id, as in id:42';
  throw new ArchipelagoError('not-found', `there is no volume or snapshot '${origin}'`, { hint });
}

function hasLabel(label: string): Predicate {
  const [key, value] = splitLabel(label);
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
