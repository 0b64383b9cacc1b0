/** Lists with repeated filters. */
import { combineTests } from '../../api/filters.ts';
import { ArchipelagoError } from '../../base/index.ts';

/**
 * A node refuses a filter with too many values. It then gets one request for each value, and the results are combined
 * here. Without a `limit`, `list` must return all matches.
 */
export async function listFiltered<Filters extends Record<string, unknown>, Row extends { id: string }>(
  filters: Filters,
  limit: number | undefined,
  list: (filters: Filters, limit?: number) => Promise<Row[]>,
): Promise<Row[]> {
  const repeated = Object.entries(filters).filter(
    (entry): entry is [string, unknown[]] => Array.isArray(entry[1]) && entry[1].length > 1,
  );
  try {
    return await list(filters, limit);
  } catch (error) {
    if (repeated.length === 0 || ArchipelagoError.from(error, 'listing').code !== 'invalid-argument') throw error;
  }
  const others = { ...filters, ...Object.fromEntries(repeated.map(([name]) => [name, undefined])) };
  let rows = await list(others);
  for (const [name, values] of repeated) {
    const tests: ((row: Row) => boolean)[] = [];
    for (const value of values) {
      const ids = new Set((await list({ ...others, [name]: [value] })).map(({ id }) => id));
      tests.push(({ id }) => ids.has(id));
    }
    rows = rows.filter(combineTests(name, tests));
  }
  return rows.slice(0, limit);
}
