/** The format of log lines and fatal errors, in the journal and elsewhere. */
import { spawnSync } from 'node:child_process';
import { closeSync, fstatSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LAUNCHER } from '../gateway/cli/run.ts';

const NAME = 'ö\n\x1b\x7f\x9b\u202e\u2028\u{e0001}';
const LOG_EACH_LEVEL = `
  import { openLog } from '${new URL('../../src/daemon/log.ts', import.meta.url)}';
  const log = openLog({ name: 'n1', logLevel: 'debug' }, 'control').child({ peer: 'n2' });
  for (const level of ['debug', 'info', 'warn', 'error']) log[level]({ name: ${JSON.stringify(NAME)} }, level);`;

/** Runs Node with its output in a file. `JOURNAL_STREAM` names that file, or another stream. */
function outputOf(args: readonly string[], isJournal: boolean): string[] {
  const directory = mkdtempSync(join(tmpdir(), 'log-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const output = openSync(join(directory, 'output'), 'w');
  const { dev, ino } = fstatSync(output, { bigint: true });
  spawnSync(process.execPath, args, {
    stdio: ['ignore', output, output],
    env: {
      NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
      JOURNAL_STREAM: `${dev}:${isJournal ? ino : ino + 1n}`,
    },
  });
  closeSync(output);
  return readFileSync(join(directory, 'output'), 'utf8').trimEnd().split('\n');
}

it('gives each line in the journal its priority', () => {
  const lines = outputOf(['--input-type=module', '--eval', LOG_EACH_LEVEL], true);
  expect(lines.map((line) => line.slice(0, 3) + JSON.parse(line.slice(3)).msg)).toEqual([
    '<7>debug',
    '<6>info',
    '<4>warn',
    '<3>error',
  ]);
});

it('writes plain JSON without control characters elsewhere', () => {
  const lines = outputOf(['--input-type=module', '--eval', LOG_EACH_LEVEL], false);
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([20, 30, 40, 50].map((level) => ({ level, name: NAME })));
  expect(lines.join('')).toMatch(/^[ -~ö]+$/);
});

it.each([
  [true, '<3>'],
  [false, ''],
])('prints the error of a failed start (journal: %s)', (isJournal, prefix) => {
  const lines = outputOf([LAUNCHER, 'node', 'front', '--config', '/nowhere/node.toml'], isJournal);
  expect(lines.map((line) => line.split(':')[0])).toEqual([`${prefix}error`, `${prefix}hint`]);
});
