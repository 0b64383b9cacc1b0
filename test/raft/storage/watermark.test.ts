import { fdatasync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Watermark } from '../../../src/raft/storage/watermark.ts';

vi.mock('node:fs', async (original) => ({ ...(await original<object>()), fdatasync: vi.fn() }));

it('waits for the disk after a new mark, and only then', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'arch-watermark-'));
  const { watermark } = Watermark.open(join(directory, 'watermark'), true);
  onTestFinished(() => {
    watermark.close();
    rmSync(directory, { recursive: true });
  });
  vi.mocked(fdatasync).mockImplementation((_, done) => setImmediate(done, new Error('EIO')));
  await watermark.sync();
  await watermark.note({ batch: 1, term: 1, lastIndex: 1, chain: 0, vote: 0 });
  await expect(watermark.sync()).rejects.toThrow('EIO');
});
