/** The search and the filters of the list. They are kept in the URL, under the names that the API uses. */
import type { VolumeState } from '../../../../../api/admin.ts';
import type { Input } from '../../../../../api/handlers.ts';
import { query, setQuery } from '../../router.ts';
import { cluster } from '../../stream.ts';
import { Button, Field, FormDialog, type FormValues, Name, Search, showDialog } from '../../ui.ts';

export type Filters = Input<'countVolumes'>['query'];

const STATES: Record<VolumeState, string> = {
  owned: 'Has an owner',
  unowned: 'Has no owner',
  open: 'Open or locked',
  locked: 'Locked',
  doubtful: 'Doubtful',
  'lost-writes': 'Lost writes',
  protected: 'Protected',
};

/** The filters that have no control in the toolbar. */
const FURTHER = { account: 'Account', label: 'Label', origin: 'Origin', image: 'Image' } as const;
const NAMES = ['search', 'kind', 'owner', 'state', ...Object.keys(FURTHER)];

/** The node validates the values. */
export function currentFilters(): Filters {
  return Object.fromEntries(NAMES.map((name) => [name, query.value.get(name)]).filter(([, value]) => value));
}

function setFilters(changes: Record<string, string | null>): void {
  setQuery({ ...changes, page: null });
}

/** The button that calls this disappears, so the focus moves to the search field. */
export function clearFilters(names = NAMES): void {
  setFilters(Object.fromEntries(names.map((name) => [name, null])));
  document.querySelector<HTMLElement>('input[type=search]')?.focus();
}

export function FilterBar({ filters }: { filters: Filters }) {
  const chips = Object.entries(FURTHER).map(([name, text]) => {
    const value = filters[name as keyof typeof FURTHER];
    if (value === undefined) return null;
    return (
      <span class="filter-chip">
        <span class="muted">{text}</span>
        <Name text={value} />
        <Button
          kind="quiet"
          small
          icon="close"
          label={`Remove the filter ${text}`}
          onClick={() => clearFilters([name])}
        />
      </span>
    );
  });
  const kinds = Object.entries({ '': 'Any kind', volume: 'Volumes', snapshot: 'Snapshots' });
  return (
    <search class="toolbar volume-filters">
      <Search
        label="Search names and labels"
        value={filters.search ?? ''}
        onChange={(search) => setFilters({ search })}
      />
      <Choice name="kind" label="Kind" value={filters.kind} options={kinds} />
      <OwnerChoice value={filters.owner} />
      <Choice
        name="state"
        label="State"
        value={filters.state}
        options={[['', 'Any state'], ...Object.entries(STATES)]}
      />
      <Button onClick={() => editFurtherFilters(filters)}>More filters</Button>
      {chips}
    </search>
  );
}

function Choice(props: { name: string; label: string; value: string | undefined; options: [string, string][] }) {
  const { name, label, value = '', options } = props;
  const change = (chosen: string) => setFilters({ [name]: chosen });
  // A link may name a node that has left the cluster.
  const all = options.some(([option]) => option === value) ? options : [...options, value];
  return <Field bare label={label} options={all} initial={value} value={value} onChange={change} />;
}

function OwnerChoice({ value }: { value: string | undefined }) {
  const nodes = cluster.value?.nodes.map(({ name }): [string, string] => [name, name]) ?? [];
  return <Choice name="owner" label="Owner" value={value} options={[['', 'Any owner'], ...nodes]} />;
}

function editFurtherFilters({ account, label }: Filters): void {
  const submit = (values: FormValues) => {
    if (values['label'] && !/^[^=]+=/.test(values['label'])) throw new Error('the label must have the form KEY=VALUE');
    setFilters(values);
  };
  showDialog(
    <FormDialog title="More filters" action="Apply" onSubmit={submit}>
      <Field name="account" label="Account" initial={account} />
      <Field name="label" label="Label" initial={label} placeholder="KEY=VALUE" />
    </FormDialog>,
  );
}
