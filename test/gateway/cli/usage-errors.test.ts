import { expect, it } from 'vitest';
import { cliInProcess } from './in-process.ts';

it.each([
  ['snapshot ls', '`archipelago volume ls`?'],
  ['buckets list', 'did you mean `archipelago objects ls`?'],
  ['user ls', '`archipelago account ls`'],
  ['volume delete x', 'did you mean `archipelago volume rm`?'],
  ['--node n1 volume craete', 'did you mean `archipelago volume create`?'],
  ['resize', 'did you mean `archipelago volume resize`?'],
  ['share object:/a/b/c --bogus 7d', 'see `archipelago share set --help`'],
  ['volume create x --size 10', '10G'],
])('suggests a remedy for `%s`', async (line, hint) => {
  const { status, json } = await cliInProcess([...line.split(' '), '--json']);
  expect([status, json.error.hint]).toEqual([2, expect.stringContaining(hint)]);
});
