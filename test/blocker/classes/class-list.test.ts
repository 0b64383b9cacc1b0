import { expect, it } from 'vitest';
import { MAX_CLASSES } from '../../../src/base/index.ts';
import {
  type ClassList,
  decodeClassList,
  encodeClassList,
  withClass,
  withClosed,
  withoutClass,
  withReopened,
} from '../../../src/blocker/classes/class-list.ts';

const COLD = { id: 2, name: 'cold', pool: 'ec', s3Name: 'STANDARD_IA' };
const FAST = { id: 3, name: 'fast', pool: 'ssd' };
const LIST: ClassList = { revision: 4, classes: [COLD, FAST] };
const STORED = { format: 'archipelago-classes', version: 1, ...LIST };

const withCode = (code: string) => expect.objectContaining({ code });
const decode = (fields: object) => decodeClassList(Buffer.from(JSON.stringify({ ...STORED, ...fields })));

it('stores the list as JSON with its format', () => {
  expect(JSON.parse(Buffer.from(encodeClassList(LIST)).toString())).toEqual(STORED);
  expect(decode({})).toEqual(LIST);
});

it('refuses a later format, and does not take a damaged list for an empty one', () => {
  expect(() => decode({ version: 2, classes: {} })).toThrow(withCode('unsupported-version'));
  expect(() => decodeClassList(new Uint8Array(0))).toThrow(withCode('corrupt'));
  for (const fields of [{ format: 'other' }, { revision: 0 }, { classes: undefined }, { classes: [{ name: 'cold' }] }])
    expect(() => decode(fields)).toThrow(withCode('corrupt'));
});

it('gives a new class the next revision as its id, and opens an existing one again', () => {
  expect(withClass(LIST, { name: 'new', pool: 'p' })).toEqual([COLD, FAST, { id: 5, name: 'new', pool: 'p' }]);
  const closed = { revision: 5, classes: withClosed(LIST, 'cold') };
  expect(withClass(closed, { name: 'cold', pool: 'ec' })).toEqual([{ id: 2, name: 'cold', pool: 'ec' }, FAST]);
});

it.each([
  [{ name: 'default', pool: 'p' }, 'exists'],
  [{ name: 'cold', pool: 'p' }, 'exists'],
  [{ name: 'new', pool: 'ec' }, 'conflict'],
  [{ name: 'new', pool: 'p', s3Name: 'STANDARD_IA' }, 'conflict'],
])('refuses to add %o', (added, code) => {
  expect(() => withClass(LIST, added)).toThrow(withCode(code));
});

it('limits the number of classes, but accepts a repetition in a full list', () => {
  const classes = Array.from({ length: MAX_CLASSES }, (_, at) => ({ id: at + 1, name: `c${at}`, pool: `p${at}` }));
  const full = { revision: MAX_CLASSES, classes };
  expect(() => withClass(full, { name: 'new', pool: 'p' })).toThrow(withCode('conflict'));
  expect(withClass(full, { name: 'c0', pool: 'p0' })).toEqual(classes);
});

it('removes a class only if it has stayed closed', () => {
  const closed = { revision: 5, classes: withClosed(LIST, 'cold') };
  const reopened = { revision: 6, classes: withReopened(closed, 'cold') };
  const closedAgain = { revision: 7, classes: withClosed(reopened, 'cold') };
  expect(withoutClass(closed, 'cold', 5)).toEqual([FAST]);
  expect(reopened.classes).toEqual(LIST.classes);
  for (const list of [reopened, closedAgain]) expect(() => withoutClass(list, 'cold', 5)).toThrow(withCode('conflict'));
  expect(() => withReopened(LIST, 'other')).toThrow(withCode('not-found'));
});
