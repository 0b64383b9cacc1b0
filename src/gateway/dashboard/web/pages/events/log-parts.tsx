/** The filter and the paging that the event log and the audit log share. The filter is part of the URL. */

import type { ComponentChildren } from 'preact';
import { formatCount } from '../../../../web/format.ts';
import { query, setQuery } from '../../../../web/router.ts';
import { Button, download, Empty, Field, Search } from '../../ui.ts';

export const PAGE_ROWS = 100;

/** The text of each kind of row by which the log can be filtered. */
type Kinds = readonly (readonly [string, string])[];

export interface Filter {
  search: string;
  /** Empty for all kinds. */
  kind: string;
  isActive: boolean;
  /** Returns true if each word of the search occurs in one of the texts. */
  matches(texts: readonly unknown[]): boolean;
}

export function readFilter(kinds: Kinds): Filter {
  const search = query.value.get('search') ?? '';
  const [kind = ''] = kinds.find(([value]) => value === query.value.get('kind')) ?? [];
  const words = search.toLowerCase().match(/\S+/g) ?? [];
  const matches = (texts: readonly unknown[]) => {
    const text = words.length === 0 ? '' : texts.join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  };
  return { search, kind, isActive: kind !== '' || words.length > 0, matches };
}

export function Toolbar(props: { searchLabel: string; kinds: Kinds; filter: Filter; children: ComponentChildren }) {
  const { searchLabel, kinds, filter, children } = props;
  return (
    <div class="toolbar">
      <Search label={searchLabel} value={filter.search} onChange={(search) => setQuery({ search })} />
      <Field bare label="Kind" options={kinds} value={filter.kind} onChange={(kind) => setQuery({ kind })} />
      <span class="grow" />
      <div class="row">{children}</div>
    </div>
  );
}

export function DownloadButton({ name, rows }: { name: string; rows(): Promise<readonly object[]> }) {
  const save = async () => download(`archipelago-${name}.json`, `${JSON.stringify(await rows(), null, 2)}\n`);
  return (
    <Button icon="download" onClick={save}>
      Download JSON
    </Button>
  );
}

export function NoMatch({ children }: { children?: ComponentChildren }) {
  const action = <Button onClick={() => setQuery({ search: null, kind: null })}>Clear the filter</Button>;
  return (
    <Empty icon="search" title="Nothing matches the filter" action={action}>
      {children}
    </Empty>
  );
}

/** `total` is null if it is unknown but larger than `shown`. */
export function Footer({ shown, total, showMore }: { shown: number; total: number | null; showMore(): void }) {
  const hasMore = total === null || total > shown;
  const text = hasMore ? `The newest ${formatCount(shown)}` : `${formatCount(shown)} in all`;
  return (
    <div class="card-footer">
      <span>
        {text}
        {hasMore && total !== null && ` of ${formatCount(total)}`}
      </span>
      {hasMore && (
        <Button small onClick={showMore}>
          Show older
        </Button>
      )}
    </div>
  );
}
