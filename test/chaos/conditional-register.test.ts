/** The linearizability checker for conditional requests, on short histories. */
import { expect, it } from 'vitest';
import {
  type ConditionalOperation,
  type ConditionalRequest,
  checkConditional,
} from '../../chaos/checkers/conditional-register.ts';

type Row = [call: number, end: number, request: ConditionalRequest, outcome: ConditionalOperation['outcome']];

const put = (etag: string, more = {}): ConditionalRequest => ({ kind: 'put', etag, metadata: '', ...more });
const post = (metadata: string): ConditionalRequest => ({ kind: 'post', metadata });
const get = (etag: string | null, metadata = ''): ConditionalRequest => ({
  kind: 'get',
  seen: etag === null ? null : { etag, metadata },
});
const SWAP = put('b', { match: 'a' });
const DELETE: ConditionalRequest = { kind: 'delete', match: 'a' };

/** After an upload of `a`. */
function check(rows: readonly Row[]): void {
  const all: Row[] = [[0, 1, put('a'), 'done'], ...rows];
  checkConditional(all.map(([call, end, request, outcome]) => ({ key: 'k', call, return: end, request, outcome })));
}

// biome-ignore format: one history a line
it.each<[string, Row[]]>([
  ['one winner of a race', [[2, 5, SWAP, 'done'], [3, 4, DELETE, 'unmet'], [6, 7, get('b'), 'done']]],
  ['the other winner', [[2, 5, SWAP, 'unmet'], [3, 4, DELETE, 'done'], [6, 7, post('x'), 'missing']]],
  ['an unknown request that is applied late', [[2, 3, SWAP, 'unknown'], [4, 5, get('a'), 'done'], [6, 7, get('b'), 'done']]],
  ['an unknown request that is never applied', [[2, 3, DELETE, 'unknown'], [4, 5, SWAP, 'done'], [6, 7, get('b'), 'done']]],
  ['two unknown requests in a row', [[2, 3, post('x'), 'unknown'], [4, 5, SWAP, 'unknown'], [6, 7, get('b', 'x'), 'done']]],
])('accepts %s', (_, rows) => {
  expect(() => check(rows)).not.toThrow();
});

// biome-ignore format: one history a line
it.each<[string, Row[]]>([
  ['two winners of a race', [[2, 5, SWAP, 'done'], [3, 4, DELETE, 'done']]],
  ['a refusal without a cause', [[2, 3, DELETE, 'unmet']]],
  ['If-None-Match over an object', [[2, 3, put('b', { isNew: true }), 'done']]],
  ['a copy of a replaced source', [[2, 3, SWAP, 'done'], [4, 5, { kind: 'test', match: 'a' }, 'done']]],
  ['a stale read', [[2, 3, SWAP, 'done'], [4, 5, get('a'), 'done']]],
  ['a request that is applied twice', [[2, 3, post('x'), 'unknown'], [4, 5, get('a', 'x'), 'done'], [6, 7, post('y'), 'done'], [8, 9, get('a', 'x'), 'done']]],
  ['a request that is applied before its call', [[2, 3, get(null), 'done'], [4, 5, DELETE, 'unknown']]],
])('rejects %s', (_, rows) => {
  expect(() => check(rows)).toThrow('no order of the requests for k explains');
});
