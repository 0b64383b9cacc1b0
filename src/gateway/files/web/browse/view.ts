/** The state of a file list. Its search and its order are in the URL, so they survive a reload. */
import { signal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { listContainers } from '../../../../object-client/objects/list.ts';
import { sleep } from '../../../web/clock.ts';
import { query, setQuery } from '../../../web/router.ts';
import { client } from '../api.ts';
import { type Listing, listEntries, type Order, SORTED_ENTRIES } from '../listing.ts';
import type { Place } from '../places.ts';
import { useResource } from '../resource.ts';

export const ROWS_PER_STEP = 100;
const TYPING_PAUSE_MS = 200;
const NOTHING: Listing = { entries: [], total: 0, order: null };

export type ListView = ReturnType<typeof useListView>;

export const setOrder = ({ key, isDescending }: Order) => setQuery({ sort: `${isDescending ? '-' : ''}${key}` });

export function useListView(folder: Place) {
  const search = (query.value.get('search') ?? '').trim();
  const [sort, minus, key] = /^(-?)(name|size|modified)$/.exec(query.value.get('sort') ?? '') ?? [];
  const order = key === undefined ? null : { key, isDescending: minus === '-' };
  const selection = useMemo(() => signal<ReadonlySet<string>>(new Set()), [search]);
  const { rowCount, progress } = useMemo(
    () => ({ rowCount: signal(ROWS_PER_STEP), progress: signal(0) }),
    [search, sort],
  );
  const limit = SORTED_ENTRIES * Math.ceil(rowCount.value / SORTED_ENTRIES);
  const load = async (signal: AbortSignal) => {
    if (search !== '') await sleep(TYPING_PAUSE_MS, signal);
    else if (folder.bucket === '') return { ...NOTHING, search };
    const buckets =
      folder.bucket === '' ? await listContainers(client(signal), folder.account) : [{ name: folder.bucket }];
    const folders = buckets.map(({ name }) => ({ ...folder, bucket: name }));
    const onProgress = (found: number) => {
      progress.value = found;
    };
    return { ...(await listEntries(client(signal), folders, { search, order, limit, onProgress })), search };
  };
  const listing = useResource(load, [search, sort, limit], { keepPrevious: true });
  return { folder, search, selection, rowCount, progress, listing };
}
