/** Runs all static checks, one on each core, even after a failure. It finally lists those that failed. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { forEachBounded } from '../src/base/index.ts';

const SOURCES = ['src', 'test', 'bench', 'chaos', 'scripts'].filter((folder) => existsSync(folder));

/** Each checker of tsc infers the types of all schemas again. The other steps need half of the cores. */
const CHECKERS = Math.min(4, Math.ceil(availableParallelism() / 2));

const STEPS: readonly { name: string; command: string; args: readonly string[] }[] = [
  { name: 'types (tsc)', command: 'tsc', args: ['-p', 'tsconfig.json', '--checkers', String(CHECKERS)] },
  { name: 'types of the browser code (tsc)', command: 'tsc', args: ['-p', 'src/gateway/web'] },
  { name: 'lint and format (biome)', command: 'biome', args: ['check', '--error-on-warnings'] },
  {
    name: 'import rules (dependency-cruiser)',
    command: 'depcruise',
    args: ['--config', '.dependency-cruiser.mjs', ...SOURCES],
  },
  { name: 'cycles between folders', command: process.execPath, args: ['scripts/folder-cycles.ts'] },
  { name: 'new Python, Perl and shell files', command: process.execPath, args: ['scripts/lint-scripts.ts'] },
  { name: 'unused code (knip)', command: 'knip', args: ['--treat-config-hints-as-errors'] },
];

const failed: string[] = [];
await forEachBounded(STEPS, availableParallelism(), ({ name, command, args }) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  execFile(command, args, { maxBuffer: Number.POSITIVE_INFINITY }, (error, stdout, stderr) => {
    process.stdout.write(`\n== ${name}\n${stdout}${stderr}`);
    if (error?.code === 'ENOENT')
      process.stdout.write(`cannot run ${command}: use \`npm run check\`, after \`npm ci\`\n`);
    if (error !== null) failed.push(name);
    resolve();
  });
  return promise;
});

process.stdout.write(failed.length === 0 ? '\nAll checks passed.\n' : `\nFailed: ${failed.join(', ')}\n`);
process.exitCode = failed.length === 0 ? 0 : 1;
