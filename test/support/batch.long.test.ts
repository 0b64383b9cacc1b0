/** `npm run test:batch` in a repository with two test files. */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { run, runToEnd } from '../../chaos/process/programs.ts';
import { ROOT } from '../tiers.ts';

it('continues with the files that have not passed on the accepted commits', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'batch-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const write = (name: string, text: string) => writeFileSync(join(directory, name), text);
  const git = (...args: string[]) => run('git', ['-c', 'user.name=test', '-c', 'user.email=', ...args], { directory });
  const batch = async (...args: string[]) => {
    const script = join(ROOT, 'scripts/batch.ts');
    const { status, stdout, stderr } = await runToEnd(process.execPath, [script, '--jobs=1', ...args], { directory });
    return [status, stdout.match(/\w+(?=\.test\.js \()/g) ?? [], (stdout + stderr).trim().split('\n').at(-1)];
  };
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  write('.gitignore', 'build\nnode_modules\n');
  write('vitest.config.mjs', "export default { test: { projects: [{ test: { name: 'long', globals: true } }] } };");
  write('bad.test.js', "it('fails', () => expect.fail('\\nARCHIPELAGO_TEST_SEED=7 repeats the seeds'));");
  write('good.test.js', "it('passes', () => {});");
  await git('init');
  await git('add', '.');
  await git('commit', '-m', 'first');

  expect(await batch('bad')).toEqual([1, ['bad'], '0 passed, 1 failed, 0 pending']);
  expect(await batch()).toEqual([1, ['good', 'bad'], '1 passed, 1 failed, 0 pending']);

  write('bad.test.js', "it('has the seed that failed', () => expect(process.env.ARCHIPELAGO_TEST_SEED).toBe('7'));");
  expect(await batch()).toEqual([2, [], expect.stringContaining('commit or stash')]);
  await git('commit', '-am', 'fix');
  expect(await batch('--minutes=0')).toEqual([1, [], '0 passed, 0 failed, 2 pending']);
  expect(await batch('--since=HEAD~1')).toEqual([0, ['bad'], '2 passed, 0 failed, 0 pending']);
  expect(readFileSync(join(directory, 'build/batch/long/bad.test.js.failed.log'), 'utf8')).toContain('1 failed');
  expect(await batch('typo')).toEqual([2, [], expect.stringContaining("matches 'typo'")]);
  expect(await batch('--since=typo')).toEqual([2, [], expect.stringContaining('no ancestor')]);
});
