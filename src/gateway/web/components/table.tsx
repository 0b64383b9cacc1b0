/** A data table with optional sorting, paging and selection. It adapts to the width of its container. */
import { type Signal, signal, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { setTimer } from '../clock.ts';
import { plainText } from '../format.ts';
import { Icon } from './icon.tsx';
import { Pager } from './pager.tsx';

export interface Column<Row> {
  header: string;
  cell(row: Row): ComponentChildren;
  /**
   * - `main`: identifies the row, and takes the spare width. A `Name` in it is cut to fit.
   * - `text`: prose, which takes the spare width and wraps.
   * - `number`: aligned right.
   * - `actions`: aligned right, under a header that only screen readers get.
   */
  kind?: 'main' | 'text' | 'number' | 'actions';
  /** Hides the column in a table of less than 520 px (`narrow`) or 860 px (`medium`). */
  hide?: 'narrow' | 'medium';
  /** Makes the column sortable. Rows without a value come last. */
  sortBy?(row: Row): string | number | null;
  /** Makes the column sortable in a table that has `sorting`. */
  sortKey?: string;
}

interface TableProps<Row> {
  /** The accessible name. */
  label: string;
  /** Columns that are false are left out. */
  columns: readonly (Column<Row> | false)[];
  rows: readonly Row[];
  rowKey(row: Row): string;
  /** Shown instead of a table without rows. */
  empty?: ComponentChildren;
  /** In a narrow table, each row becomes a block with a labelled line for each column. */
  stacked?: boolean;
  /** More rows than this are split into pages, after sorting. */
  pageRows?: number;
  /** Adds checkboxes. The signal holds the keys of the selected rows, and `rowName` names a row's checkbox. */
  selection?: Signal<ReadonlySet<string>> | undefined;
  rowName?(row: Row): string;
  /** For rows that are one page of a longer list, which the caller must sort. */
  sorting?: Sorting | undefined;
}

export interface Sorting {
  order: Order | null;
  onSort(order: Order): void;
}

interface Order {
  /** The column's `sortKey`, or its header if it has `sortBy`. */
  key: string;
  isDescending: boolean;
}

/** About one screen. */
const FIRST_ROWS = 20;
const OTHER_ROWS_AFTER_MS = 20;

export function Table<Row>(props: TableProps<Row>) {
  const { label, rows, rowKey, empty, stacked, selection, rowName = rowKey, pageRows = rows.length } = props;
  const order = useSignal<Order | null>(null);
  const limit = useRowLimit();
  const lastToggled = useRef('');
  // Another order or number of rows starts at the first page.
  const page = useMemo(() => signal(1), [order.value, rows.length]);
  if (rows.length === 0 && empty) return empty;
  const columns = props.columns.filter((column) => column !== false);
  const onSort = (next: Order) => {
    order.value = next;
  };
  const sorting = props.sorting ?? { order: order.value, onSort };
  const keyOf = ({ sortKey, sortBy, header }: Column<Row>) => (props.sorting ? sortKey : sortBy && header);
  const classes = columns.map(classesOf);
  /** With the shift key, a click also covers the rows back to the previous one. */
  const rangeTo = (key: string) => (isExtended: boolean) => {
    const keys = shown.map(rowKey);
    const ends = [keys.indexOf(lastToggled.current), keys.indexOf(key)];
    lastToggled.current = key;
    return isExtended && !ends.includes(-1) ? keys.slice(Math.min(...ends), Math.max(...ends) + 1) : [key];
  };
  const selectCell = (name: string, keys: string[], range: SelectorProps['range'] = () => keys) =>
    selection && (
      <td class="select">
        <Selector label={name} keys={keys} range={range} selection={selection} />
      </td>
    );
  const renderRow = (row: Row) => (
    <tr key={rowKey(row)} class={selection?.value.has(rowKey(row)) ? 'selected' : undefined}>
      {selectCell(`Select ${rowName(row)}`, [rowKey(row)], rangeTo(rowKey(row)))}
      {columns.map((column, index) => (
        <td class={classes[index]} data-label={stacked ? column.header : undefined}>
          {column.cell(row)}
        </td>
      ))}
    </tr>
  );
  const shown = sortRows(rows, columns, order.value).slice((page.value - 1) * pageRows, page.value * pageRows);
  const turn = (target: number) => {
    page.value = target;
  };
  const pager = rows.length > pageRows && (
    <Pager
      label={`Pages of ${plainText(label)}`}
      page={page.value}
      pageRows={pageRows}
      total={rows.length}
      onTurn={turn}
    />
  );
  return (
    <>
      <Scroller label={label}>
        <table class={stacked ? 'stacked' : undefined} aria-label={plainText(label)}>
          <thead>
            <tr>
              {selectCell('Select all', rows.map(rowKey))}
              {columns.map((column) => (
                <Header column={column} sortKey={keyOf(column)} sorting={sorting} />
              ))}
            </tr>
          </thead>
          <tbody>{shown.slice(0, limit).map(renderRow)}</tbody>
        </table>
      </Scroller>
      {pager}
    </>
  );
}

/** A new table paints its first rows before it renders the others, which takes most of the time. */
function useRowLimit(): number {
  const limit = useSignal(FIRST_ROWS);
  const showAll = () => {
    limit.value = Number.POSITIVE_INFINITY;
  };
  useEffect(() => setTimer(OTHER_ROWS_AFTER_MS, showAll), []);
  return limit.value;
}

function sortRows<Row>(rows: readonly Row[], columns: Column<Row>[], order: Order | null): readonly Row[] {
  const sortBy = columns.find(({ header }) => header === order?.key)?.sortBy;
  if (order === null || sortBy === undefined) return rows;
  const { compare } = new Intl.Collator('en', { numeric: true });
  return rows.toSorted((first, second) => {
    const [a, b] = [sortBy(first), sortBy(second)];
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    const difference = typeof a === 'number' && typeof b === 'number' ? a - b : compare(`${a}`, `${b}`);
    return order.isDescending ? -difference : difference;
  });
}

function classesOf<Row>({ kind, hide }: Column<Row>): string {
  return [kind, hide && `hide-${hide}`].filter(Boolean).join(' ');
}

function Header<Row>(props: { column: Column<Row>; sortKey: string | undefined; sorting: Sorting }) {
  const { column, sortKey: key, sorting } = props;
  const { header, kind } = column;
  if (key === undefined)
    return (
      <th scope="col" class={classesOf(column)}>
        <span class={kind === 'actions' ? 'visually-hidden' : undefined}>{header}</span>
      </th>
    );
  const own = sorting.order?.key === key ? sorting.order : undefined;
  const sort = () => sorting.onSort({ key, isDescending: own ? !own.isDescending : kind === 'number' });
  return (
    <th scope="col" class={classesOf(column)} aria-sort={own && (own.isDescending ? 'descending' : 'ascending')}>
      <button type="button" title={`Sort by ${header}`} onClick={sort}>
        {header}
        {own && <Icon name={own.isDescending ? 'down' : 'up'} />}
      </button>
    </th>
  );
}

interface SelectorProps {
  label: string;
  keys: string[];
  /** Returns the keys that a click changes. */
  range(isExtended: boolean): string[];
  selection: Signal<ReadonlySet<string>>;
}

function Selector({ label, keys, range, selection }: SelectorProps) {
  const count = keys.filter((key) => selection.value.has(key)).length;
  const isAll = count > 0 && count === keys.length;
  const toggle = ({ shiftKey }: MouseEvent) => {
    const next = new Set(selection.value);
    for (const key of range(shiftKey)) next[isAll ? 'delete' : 'add'](key);
    selection.value = next;
  };
  return (
    <label>
      <input
        type="checkbox"
        aria-label={plainText(label)}
        checked={isAll}
        indeterminate={count > 0 && !isAll}
        onClick={toggle}
      />
    </label>
  );
}

/** Content that overflows scrolls here and not with the page. Only then is the box a tab stop. */
function Scroller({ label, children }: { label: string; children: ComponentChildren }) {
  const box = useRef<HTMLDivElement>(null);
  const overflows = useSignal(false);
  useEffect(() => {
    const element = box.current!;
    const observer = new ResizeObserver(() => {
      overflows.value = element.scrollWidth > element.clientWidth || element.scrollHeight > element.clientHeight;
    });
    observer.observe(element);
    observer.observe(element.firstElementChild!);
    return () => observer.disconnect();
  }, []);
  const focusable = overflows.value && { tabindex: 0, role: 'group' as const, 'aria-label': plainText(label) };
  return (
    <div class="table" ref={box} {...focusable}>
      {children}
    </div>
  );
}
