/** The filter and the paging that the event log and the audit log share. The filter is part of the URL. */
import { formatCount } from '../../format.ts';
import { query, setQuery } from '../../router.ts';
import { Button, download, Empty, Field, html, Search, type View } from '../../ui.ts';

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

export function Toolbar(props: { searchLabel: string; kinds: Kinds; filter: Filter; children: View }) {
  const { searchLabel, kinds, filter, children } = props;
  const select = (event: Event) => setQuery({ kind: (event.target as HTMLSelectElement).value });
  return html`<div class="toolbar">
    <${Search} label=${searchLabel} value=${filter.search} onChange=${(search: string) => setQuery({ search })} />
    <${Field} bare label="Kind" options=${kinds} value=${filter.kind} onChange=${select} />
    <span class="grow" /><div class="row">${children}</div>
  </div>`;
}

export function DownloadButton({ name, rows }: { name: string; rows(): Promise<readonly object[]> }) {
  const save = async () => download(`archipelago-${name}.json`, `${JSON.stringify(await rows(), null, 2)}\n`);
  return html`<${Button} icon="download" onClick=${save}>Download JSON<//>`;
}

export function NoMatch() {
  const action = html`<${Button} onClick=${() => setQuery({ search: null, kind: null })}>Clear the filter<//>`;
  return html`<${Empty} icon="search" title="Nothing matches the filter" action=${action} />`;
}

/** `total` is null if it is unknown but larger than `shown`. */
export function Footer({ shown, total, showMore }: { shown: number; total: number | null; showMore(): void }) {
  const hasMore = total === null || total > shown;
  const text = hasMore ? `The newest ${formatCount(shown)}` : `${formatCount(shown)} in all`;
  return html`<div class="card-footer">
    <span>${text}${hasMore && total !== null && ` of ${formatCount(total)}`}</span>
    ${hasMore && html`<${Button} small onClick=${showMore}>Show older<//>`}
  </div>`;
}
