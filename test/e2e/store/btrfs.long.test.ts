/** A directory store on a full Btrfs, where each overwrite needs free space. */
import { copyFileSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { newCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const PAGE_BYTES = 4096;
const PAGES = 8192;
/** Two writes in three go to pages that the volume has written before. */
const WRITTEN_PAGES = 5461;
const BATCH = 64;

/** Fills each page with the number of its write, and records which numbers a page may hold. */
class Guest {
  private readonly flushed = new Uint32Array(PAGES);
  private readonly unflushed = new Map<number, number[]>();
  private writes = 0;

  /** Returns the error codes of the writes. */
  async writeAndFlush(client: NbdClient, pages: readonly number[]): Promise<string[]> {
    const acknowledged = new Map<number, number>();
    const errors: string[] = [];
    const write = async (page: number) => {
      const number = ++this.writes;
      this.unflushed.set(page, [...(this.unflushed.get(page) ?? []), number]);
      await client.write(page * PAGE_BYTES, new Uint8Array(new Uint32Array(PAGE_BYTES / 4).fill(number).buffer));
      acknowledged.set(page, number);
    };
    await Promise.all(pages.map((page) => write(page).catch(({ code }) => errors.push(code))));
    await client.flush();
    for (const [page, number] of acknowledged) {
      this.flushed[page] = number;
      this.unflushed.delete(page);
    }
    return errors;
  }

  async writeUntilRefused(client: NbdClient): Promise<string[]> {
    for (;;) {
      const pages = Array.from({ length: BATCH }, (_, at) => ((this.writes + at) * 37) % PAGES);
      const errors = await this.writeAndFlush(client, pages);
      if (errors.length > 0) return errors;
    }
  }

  async verify(client: NbdClient): Promise<void> {
    const words = new Uint32Array(PAGES * (PAGE_BYTES / 4));
    await client.read(0, words.byteLength, new Uint8Array(words.buffer));
    const wrong = [...this.flushed.keys()].filter((page) => {
      const content = words.subarray(page * (PAGE_BYTES / 4), (page + 1) * (PAGE_BYTES / 4));
      const allowed = [this.flushed[page], ...(this.unflushed.get(page) ?? [])];
      return !allowed.includes(content[0]) || content.some((word) => word !== content[0]);
    });
    expect(wrong).toEqual([]);
  }
}

requireTools(['root', 'mkfs.btrfs'])('a full Btrfs', () => {
  daemonTest('refuses overwrites, and keeps each flushed write through a crash and a power failure', async () => {
    const disk = mountSmall('btrfs', 256 * MIB, atTestEnd, ',commit=300');
    const image = `${dirname(disk)}/image`;
    const cluster = await newCluster();
    await cluster.up('--nodes', '1', '--store-directory', `${disk}/store`);
    await cluster.createVolume('disk', '1G', 'n1');
    const attach = () => NbdClient.connect(cluster.uri('disk', 'n1'));
    const guest = new Guest();
    let client = await attach();
    expect(await guest.writeAndFlush(client, [...Array(WRITTEN_PAGES).keys()])).toEqual([]);

    /** The copy has only what the kernel has sent to the device. */
    const cutPower = async () => {
      copyFileSync(image, `${image}.copy`);
      await eventually('the disk is unmounted', async () => (await runToEnd('umount', [disk])).status === 0);
      renameSync(`${image}.copy`, image);
      await run('mount', ['-o', 'loop,commit=300', image, disk]);
    };
    for (const whileDown of [() => undefined, cutPower]) {
      fillUp(`${disk}/foreign`);
      expect(new Set(await guest.writeUntilRefused(client))).toEqual(new Set(['no-space']));
      await guest.verify(client);
      await cluster.killAll();
      await whileDown();
      fillUp(`${disk}/foreign`);
      await cluster.up();
      client = await attach();
      await guest.verify(client);
    }

    fillUp(`${disk}/foreign`);
    expect(await guest.writeAndFlush(client, [...Array(WRITTEN_PAGES).keys()])).toContain('no-space');
    rmSync(`${disk}/foreign`);
    // Btrfs reports freed space with its next commit.
    await run('sync', ['-f', disk]);
    expect(await guest.writeAndFlush(client, [...Array(PAGES).keys()])).toEqual([]);
    await guest.verify(client);
    await client.close();

    fillUp(`${disk}/foreign`);
    await cluster.json('volume', 'rm', 'disk', '--permanent');
    await cluster.json('gc', 'run', '--now');
    await run('sync', ['-f', disk]);
    await cluster.createVolume('next', '8M', 'n1');
    const next = await NbdClient.connect(cluster.uri('next', 'n1'));
    await next.write(0, Buffer.alloc(4 * MIB, 1), { fua: true });
    await next.close();
  });
});
