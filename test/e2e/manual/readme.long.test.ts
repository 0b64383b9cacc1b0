/** Runs the commands of the quick start, and the README's examples, as they are written. */
import { cpSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { requireTools } from '../../support/tools.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, LAUNCHER, run } from '../support/processes.ts';

const CHECKOUT = resolve(import.meta.dirname, '../../..');

function commandBlocks(page: string): string[] {
  return Array.from(readFileSync(join(CHECKOUT, page), 'utf8').matchAll(/^```\n(.*?)^```/gms), (block) => block[1]!);
}

requireTools(['git', 'fio', 'nbdinfo', 'qemu-io', 'qemu-img', 'mke2fs', 'swift'])('the quick start', () => {
  daemonTest('works unchanged, and leaves nothing in `git status`', async () => {
    const [start, ...tour] = commandBlocks('docs/getting-started/quick-start.md');
    // The README's first block starts a cluster in the foreground, and the others use that cluster.
    const commands = [start, ...commandBlocks('README.md').slice(1), ...tour].join('');
    const directory = dirname((await prepareCluster(atTestEnd)).directory);
    for (const name of ['docs', '.gitignore']) cpSync(join(CHECKOUT, name), join(directory, name), { recursive: true });
    await run('git', ['init', '--quiet'], { directory });
    const status = () => run('git', ['status', '--porcelain'], { directory });
    const before = await status();
    const npx = `npx() { shift; '${process.execPath}' '${LAUNCHER}' "$@"; }`;
    // Without an argument, `wait` ignores the exit status of fio.
    const script = `${npx}\n${commands.replace(/^wait$/m, 'wait $!')}`;
    const output = await run('bash', ['-e', '-o', 'pipefail', '-c', script], {
      directory,
      environment: { ARCHIPELAGO_SOCKET: '' },
    });
    const table = output.split('\n').filter((line) => /^(NODE|n\d) +(ROLE|voter)/.test(line));
    expect(table.map((line) => line.length <= 100)).toEqual([true, true, true, true]);
    const transferred = output.match(/(?<=^Copied 1 file of 1G, transferring ).*(?=\.$)/gm);
    // A random block may end in a zero byte, which an upload omits.
    expect(transferred).toEqual([expect.stringMatching(/^64(\.0)?M$/), '64M', '4M']);
    expect(await status()).toBe(before);
  });
});
