/** The real io_uring on a loop device, where some kernels omit a signal of its eventfd. */
import { execFileSync } from 'node:child_process';
import { closeSync, constants, mkdirSync, openSync, truncateSync, writeFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { pageAlignedBytes, silentLog } from '../../../src/base/index.ts';
import { findReadHelper } from '../../../src/blocker/file/reads/read-helper.ts';
import { ReadRing } from '../../../src/blocker/file/reads/read-ring.ts';
import { requireTools } from '../../support/tools.ts';
import { freshDirectory, removeDirectory } from '../support.ts';

const BATCHES = 60_000;
const suite = requireTools(process.getuid?.() === 0 ? ['mount', 'umount', 'mke2fs'] : ['the right to mount']);

suite('the read ring', () => {
  it('completes every batch without a later submission', { timeout: 120_000 }, async () => {
    const directory = freshDirectory();
    onTestFinished(() => removeDirectory(directory));
    const [image, place] = [`${directory}/image`, `${directory}/mounted`];
    mkdirSync(place);
    writeFileSync(image, '');
    truncateSync(image, 64 << 20);
    execFileSync('mke2fs', ['-q', '-F', '-t', 'ext4', image]);
    execFileSync('mount', ['-o', 'loop', image, place]);
    onTestFinished(() => void execFileSync('umount', ['--lazy', place]));
    writeFileSync(`${place}/data`, Buffer.alloc(4 << 20, 1), { flush: true });
    const fd = openSync(`${place}/data`, constants.O_RDONLY | constants.O_DIRECT);
    onTestFinished(() => closeSync(fd));
    const helper = findReadHelper(`${import.meta.dirname}/../../..`, silentLog)!;
    const ring = new ReadRing(helper, { read: (...request) => setImmediate(request[5], null, 4096) });
    const pages = Array.from({ length: 8 }, () => pageAlignedBytes(4096));
    const read = (page: Uint8Array, place: number) =>
      new Promise<number>((resolve) => ring.read(fd, page, 0, 4096, (8 - place) << 18, (_, count) => resolve(count)));
    let bytes = 0;
    for (let batch = 0; batch < BATCHES; batch++)
      for (const count of await Promise.all(pages.map(read))) bytes += count;
    expect(bytes).toBe(BATCHES * pages.length * 4096);
  });
});
