import { expect, test } from 'vitest';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import {
  allowsManyWriters,
  CHANCE_MARK_MS,
  FIRST_TERM,
  GUARD_MS,
  isBeyondFirstSector,
  judgeNewcomer,
  MARKS,
  markOf,
  mayClaim,
  meaningOfReads,
  skipsGuard,
  UNKNOWN_POSITION,
  VOID_TICKET,
} from '../../../src/volume/writers/rule.ts';

const MIB = 1 << 20;

test('a volume has one writer from level 8, unless it is set to many or has a shared open', () => {
  const allows = (fields: object, level = 8) => allowsManyWriters({ hold: null, ...fields } as VolumeRecord, level);
  expect([allows({}), allows({ hold: { mode: 'exclusive' } }), allows({ hold: { mode: 'locked' } })]).not.toContain(
    true,
  );
  expect([allows({}, 7), allows({ manyWriters: true }), allows({ hold: { mode: 'shared' } })]).not.toContain(false);
});

test("reads count, except where a migration's target reads before the switch", () => {
  const sector = (text: string) => Buffer.from(text.padEnd(512, '\0'), 'latin1');
  expect(meaningOfReads(false, 64 * MIB + 512, sector('\xebc\x90'))).toBe('counted');
  expect(meaningOfReads(false, 64 * MIB, sector(''))).toBe('nothing');
  expect(meaningOfReads(true, 1024 * MIB, sector(''))).toBe('nothing');
  expect(meaningOfReads(false, 1024 * MIB, sector('QFI\xfb'))).toBe('nothing');
  expect(meaningOfReads(false, 1024 * MIB, sector('LUKS\xba\xbe'))).toBe('boots');
  expect(meaningOfReads(false, 1024 * MIB, sector('QED\0'))).toBe('nothing');
  expect([isBeyondFirstSector(0, 512), isBeyondFirstSector(1, 512)]).toEqual([false, true]);
});

test('only the writer and a client with the current ticket may claim', () => {
  const writer = { term: { epoch: 3, count: 5 }, client: 1, node: 'n1' };
  expect(mayClaim({ id: 1, ticket: FIRST_TERM }, writer)).toBe(true);
  expect(mayClaim({ id: 2, ticket: { epoch: 3, count: 5 } }, writer)).toBe(true);
  expect(mayClaim({ id: 2, ticket: FIRST_TERM }, null)).toBe(true);
  for (const ticket of [null, FIRST_TERM, { epoch: 3, count: 4 }, { epoch: 2, count: 5 }])
    expect(mayClaim({ id: 2, ticket }, writer)).toBe(false);
  expect(mayClaim({ id: 2, ticket: VOID_TICKET }, null)).toBe(false);
});

test('a flush after the connection marks a client, and a later read of sector 0 makes it a boot', () => {
  const at = (flushes: number, epoch = 2) => ({ epoch, flushes });
  expect(markOf(at(5), at(4), at(4))).toBe('marked');
  expect(markOf(at(5), at(4), at(5))).toBe('booted');
  expect(markOf(at(5), at(5), UNKNOWN_POSITION)).toBe('none');
  // A change has followed the flush.
  expect(markOf(at(0), UNKNOWN_POSITION, UNKNOWN_POSITION)).toBe('none');
  // A new owner assumes a flush for the clients that it has not seen connect.
  expect(markOf(at(1), at(9, 1), at(9, 1))).toBe('marked');
  expect(markOf(at(1), at(1), at(1))).toBe('none');
});

test('a mark skips the guard, unless the client boots, or may be a tool', () => {
  expect(MARKS.filter((mark) => skipsGuard(mark, true, CHANCE_MARK_MS))).toEqual(['marked', 'shared']);
  expect(MARKS.filter((mark) => skipsGuard(mark, true, CHANCE_MARK_MS - 1))).toEqual(['shared']);
  expect(MARKS.filter((mark) => skipsGuard(mark, false, 0))).toEqual(['marked', 'shared']);
});

test('after its wait, the guard admits a newcomer only with a mark', () => {
  const verdicts = (waitedMs: number) => Object.fromEntries(MARKS.map((mark) => [mark, judgeNewcomer(mark, waitedMs)]));
  expect(verdicts(GUARD_MS - 1)).toEqual({ none: 'wait', booted: 'wait', marked: 'wait', shared: 'wait' });
  expect(verdicts(GUARD_MS)).toEqual({ none: 'refuse', booted: 'claim', marked: 'claim', shared: 'claim' });
});
