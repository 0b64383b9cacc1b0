/** Runs the commands of the quick start, and the README's examples, as they are written. */
import { cpSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, LAUNCHER, run } from '../support/processes.ts';

const QUICK_START = 'docs/getting-started/quick-start.md';

requireTools(['git', 'fio', 'qemu-io', 'qemu-img', 'aws'])('the quick start', () => {
  daemonTest('works unchanged, prints what it shows, and leaves nothing in `git status`', async () => {
    // The first block of each page installs the project. The README's examples use the quick start's cluster.
    const [start, ...tour] = blocksOf(QUICK_START, 'sh').slice(1);
    const commands = [start, ...blocksOf('README.md', 'sh').slice(1), ...tour].join('');
    const directory = dirname((await prepareCluster(atTestEnd)).directory);
    cpSync(join(ROOT, '.gitignore'), join(directory, '.gitignore'));
    await run('git', ['init', '--quiet'], { directory });
    const status = () => run('git', ['status', '--porcelain'], { directory });
    const before = await status();
    const npx = `npx() { shift; '${process.execPath}' '${LAUNCHER}' "$@"; }`;
    const output = await run('bash', ['-e', '-o', 'pipefail', '-c', `${npx}\n${commands}`], {
      directory,
      environment: { ARCHIPELAGO_SOCKET: '', AWS_EC2_METADATA_DISABLED: 'true' },
    });
    for (const shown of blocksOf(QUICK_START, 'text')) expect(output).toContain(shown);
    const table = output.split('\n').filter((line) => /^(NODE|n\d) +(ROLE|voter)/.test(line));
    expect(table.map((line) => line.length <= 100)).toEqual([true, true, true, true]);
    // A random block may end in a zero byte, which an upload omits.
    expect(output).toMatch(/^Copied 1 file of 1G, transferring 64(\.0)?M\.\n.* 1073741824 os\.raw$/m);
    expect(await status()).toBe(before);
  });
});
