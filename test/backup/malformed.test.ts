/** Malformed content that passes the checksums of a backup, and malformed settings. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { CATALOG } from '../../chaos/fuzz/targets/backup-samples.ts';
import { siteState } from '../../src/api/backups/site-state.ts';
import { narrowPolicy } from '../../src/backup/objects/later/settings.ts';
import { isValidRow } from '../../src/backup/objects/rows.ts';
import { ProfileFile } from '../../src/backup/target/s3/profiles.ts';

it('a header named __proto__ is validated like any other', () => {
  const rowWith = (value: unknown) => {
    const settings = { createdAtMs: 1, headers: Object.fromEntries([['__proto__', value]]) };
    return { kind: 'account', account: 'a', container: '', name: '', settings };
  };
  expect(['text', null, 'two\nlines'].map(rowWith).map(isValidRow)).toEqual([true, false, false]);
});

it("a catalog's schedule must not nest so deeply that a restore could not send it", () => {
  const isValid = (depth: number) => {
    const keep = JSON.parse('['.repeat(depth) + ']'.repeat(depth));
    return siteState(z).safeParse({ ...CATALOG, schedules: [{ ...CATALOG.schedules[0], keep }] }).success;
  };
  expect([8, 100_000].map(isValid)).toEqual([true, false]);
});

it('a policy that nests too deeply for a comparison with a later one counts as lost', () => {
  const deny = '"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"';
  const policyOf = (depth: number) => `{"Statement":[{${deny},"Condition":${'['.repeat(depth) + ']'.repeat(depth)}}]}`;
  const narrow = (depth: number) => narrowPolicy(policyOf(depth), policyOf(1), { grants: 0 } as never);
  expect([3, 9000].map(narrow)).toEqual([expect.any(String), null]);
});

it('long runs of spaces do not stall the parser of credentials files', () => {
  const spaces = ' '.repeat(500_000);
  const file = new ProfileFile('file', Buffer.from(`[${spaces}x\nx${spaces}x\n[${spaces}p ]\nregion${spaces}= r`));
  expect(file.get('p', 'region')).toBe('r');
});
