/** No code may depend on the wording of our errors and notices. Give the error a field or a reason instead. */
import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { findMessageReads } from '../scripts/message-reads.ts';

/** By file: the number of lines that read a text, and whose text it is. */
type Exceptions = Record<string, readonly [lines: number, text: string]>;

/** The text of another program is the only evidence. */
const OUTSIDE_TEXTS: Exceptions = {
  'api/client/remote.ts': [1, "Node's TLS errors"],
  'backup/target/s3/limits.ts': [1, "an S3 service's refusals"],
  'base/errors.ts': [1, "Node's text for an unknown errno"],
  'base/addon.ts': [1, "the first line of Node's error for an addon"],
  'blocker/rados/binding.ts': [1, "the first line of Node's error for an addon"],
  'daemon/config-errors.ts': [1, "the first line of the TOML parser's error"],
  'daemon/peer-pids.ts': [1, "the first line of Node's error for an addon"],
  'gateway/cli/usage-errors.ts': [1, "Commander's errors"],
  'images/convert.ts': [1, "qemu-img's errors"],
  'images/disk.ts': [3, "qemu-img's errors"],
  'images/history/file-layers.ts': [1, "qemu-img's errors"],
  'images/image-map.ts': [1, "qemu-img's errors"],
  'images/incremental/overlay.ts': [1, "qemu-img's errors"],
  'images/programs.ts': [1, 'the reports of programs that run out of memory'],
  'images/qemu-nbd.ts': [4, "qemu-nbd's errors"],
  'images/rbd-tool.ts': [2, "rbd's errors"],
  'images/unpack.ts': [1, "the first line of a decompressor's error"],
  'integrations/vlmc/arguments.ts': [2, "argparse's errors"],
  'objects/policy/json-errors.ts': [2, "V8's JSON errors"],
  'services/schedules/cron.ts': [1, "the prefix of the cron parser's errors"],
  'setup/doctor/proxmox-checks.ts': [2, "the warnings of Proxmox's programs, which it only displays"],
};

/** A released format carries only the text, so its wording is fixed. */
const RELEASED_TEXTS: Exceptions = {
  'api/operation.ts': [1, "the hint of the admin API's schema errors"],
  'gateway/cli/usage-errors.ts': [1, "the field names in the admin API's schema errors"],
  'objects/damage/samples.ts': [1, "a scrub's findings in the registry"],
  'registry/messages.ts': [1, 'the replicated results of registry commands'],
  'registry/volumes/doubt.ts': [2, 'the label of a doubtful volume'],
};

/** These filters apply to any text, whatever its words are. */
const FILTERS: Exceptions = {
  'gateway/nbd/client-message.ts': [1, 'removes host paths'],
  'gateway/web/components/states.tsx': [1, 'sets commands in backticks as code'],
  'setup/doctor/findings.ts': [1, 'breaks a health message after its first sentence'],
  'setup/doctor/health-findings.ts': [1, 'adds the options of the node to commands in backticks'],
};

it('finds no read of a message in src, beyond the listed exceptions', () => {
  const root = `${import.meta.dirname}/../src`;
  const tables = [OUTSIDE_TEXTS, RELEASED_TEXTS, FILTERS];
  const files = new Set([...globSync('**/*.{ts,tsx}', { cwd: root }), ...tables.flatMap(Object.keys)]);
  const differences = [...files].flatMap((file) => {
    const reads = findMessageReads(readFileSync(`${root}/${file}`, 'utf8'), file.endsWith('.tsx'));
    const allowed = tables.reduce((sum, table) => sum + (table[file]?.[0] ?? 0), 0);
    return reads.length === allowed ? [] : [{ file, allowed, reads }];
  });
  expect(differences).toEqual([]);
}, 60_000);

it.each([
  "error.message.includes('is full')",
  "(error as Error).message?.split(': ')",
  "/(\\d+) of/.exec(hint ?? '')",
  "notice.replace(/; see .*/, '')",
  "String(error).toLowerCase().startsWith('no')",
  "describeError(error).endsWith('.')",
  "const words = error.message.trim(); words.indexOf('x')",
  "error.message === 'it is gone'",
  'error.hint !== SOME_HINT',
  "switch (error.message) { case 'it is gone': }",
])('finds %s', (code) => {
  expect(findMessageReads(`// “é”\n${code}`)).toEqual([{ line: 2, code }]);
});

it.each([
  "error.reason === 'no-node'",
  'error.message !== previous.message',
  "path.split('/')",
  "function a() { const text = error.message; } function b() { text.split('/'); }",
])('accepts %s', (code) => {
  expect(findMessageReads(code)).toEqual([]);
});
