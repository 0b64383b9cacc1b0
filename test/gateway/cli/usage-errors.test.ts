import { expect, it } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { commandAt, PHRASES } from '../../../src/gateway/cli/near-misses.ts';
import { makeProgram } from '../../../src/gateway/cli/program.ts';
import { cliInProcess, NO_HANDLERS } from './in-process.ts';

it.each([
  ['snapshot ls', '`archipelago volume ls`?'],
  ['snapshots', 'did you mean `archipelago volume ls`?'],
  ['snapshots rm a@b', 'did you mean `archipelago volume rm`?'],
  ['get object:/a/b/c .', 'did you mean `archipelago sync`'],
  ['buckets list', 'did you mean `archipelago objects ls`?'],
  ['user ls', '`archipelago account ls`'],
  ['volume delete x', 'did you mean `archipelago volume rm`?'],
  ['--node n1 volume craete', 'did you mean `archipelago volume create`?'],
  ['resize', 'did you mean `archipelago volume resize`?'],
  ['share object:/a/b/c --bogus 7d', 'see `archipelago share set --help`'],
  ['volume create x --size 10', '10G'],
  ['node remove n3', 'did you mean `archipelago cluster remove`?'],
  ['df', 'did you mean `archipelago volume du` or'],
  ['get volumes -o wide', 'did you mean `archipelago volume ls`?'],
  ['describe volume x', 'did you mean `archipelago volume info`'],
  ['user delete x', 'did you mean `archipelago account rm`?'],
  ['ec2 create-volume --size 1', 'did you mean `archipelago volume create`?'],
  ['s3 ls', 'did you mean `archipelago objects ls`?'],
  ['snap create a@b', 'did you mean `archipelago volume snapshot`?'],
  ['help volume rm', 'see `archipelago volume rm --help`'],
  ['volume ls --jsno', 'Did you mean --json?'],
  ['volume rm -old', 'put `--` before it'],
  ['volume ls -o yaml', 'JSON with `--json` or `-o json`'],
  ['volume snapshot web1', 'write VOLUME@NAME'],
  ['volume snapshot web1@', 'write VOLUME@NAME'],
  ['volume snapshot @today', 'write VOLUME@NAME'],
  ['volume resize web1 --size +1G --shrink', 'give its new size'],
  ['volume resize web1 --size -1G --shrink', 'give its new size and --shrink'],
  ['account quota anna --objects 50 000', 'without spaces'],
  ['account quota anna 1G --bytes 2G', 'give one of them'],
])('suggests a remedy for `%s`', async (line, hint) => {
  const { status, json } = await cliInProcess([...line.split(' '), '--json']);
  expect([status, json.error.hint]).toEqual([2, expect.stringContaining(hint)]);
});

it('names the growth, and not the size, in an error of +SIZE', async () => {
  const { stderr } = await cliInProcess(['volume', 'resize', 'web1', '--size', '+100']);
  expect(stderr).toContain("the growth '100' is not a multiple of 512");
});

it('has a command for each phrase of another tool, and runs none of them', async () => {
  const program = await makeProgram({ clock: systemClock, exitStatus: 0 }, NO_HANDLERS, '1.2.3');
  for (const [phrases, ...paths] of PHRASES) {
    for (const path of paths) expect(commandAt(program, path), path).toBeDefined();
    for (const phrase of phrases.split(', ')) {
      const { status, stderr } = await cliInProcess(phrase.split(' '));
      expect([status, stderr], phrase).toEqual([2, expect.stringContaining(`mean \`archipelago ${paths[0]}\``)]);
    }
  }
});
