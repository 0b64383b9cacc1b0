import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { backupText, decodeBackup } from '../../../src/recovery/registry-backup/format.ts';
import { decodeEntry } from '../../../src/registry/entries.ts';

it.each([
  ['an inherited property as its kind', 'constructor/a', '{}'],
  ['deeply nested lists', 'a/a', '['.repeat(100_000) + ']'.repeat(100_000)],
])('an entry with %s is corrupt', (_, key, json) => {
  const origin = { clusterId: 'c', incarnation: 0, index: 1, term: 1, savedAt: '' };
  const bytes = gzipSync([...backupText(origin, [{ key, value: Buffer.from(`\x04${json}`) }])].join(''));
  const read = () => decodeEntry(key, decodeBackup(bytes, 'the backup').entries[0]!.value);
  expect(read).toThrow(expect.objectContaining({ code: 'corrupt' }));
});
