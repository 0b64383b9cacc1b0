/** Runs the commands of the README's tour, as they are written. */
import { cpSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect } from 'vitest';
import { prepareCluster } from '../../chaos/process/cluster.ts';
import { requireTools } from '../support/tools.ts';
import { atTestEnd, LAUNCHER, run } from './support/processes.ts';
import { stories } from './support/stories.ts';

const CHECKOUT = resolve(import.meta.dirname, '../..');

requireTools(['git', 'fio', 'nbdinfo', 'qemu-io', 'qemu-img', 'mke2fs', 'swift'])('the README', () => {
  stories('has a tour that works unchanged, and leaves nothing in `git status`', async () => {
    const tour = /^## Five minutes$(.*?)^## /ms.exec(readFileSync(join(CHECKOUT, 'README.md'), 'utf8'))![1]!;
    const commands = [...tour.matchAll(/^```\n(.*?)^```/gms)].map((block) => block[1]).join('');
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
    expect(await status()).toBe(before);
  });
});
