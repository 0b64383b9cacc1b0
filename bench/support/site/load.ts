/** Writes, uploads, deletions and garbage collection during a backup, and what its restore must show of them. */
import assert from 'node:assert/strict';
import { sleep } from '../../../chaos/process/wait.ts';
import { collect } from '../collection.ts';
import { withNbd } from '../nbd.ts';
import { BULK_PREFIX, bodyOf } from './populate.ts';
import { range, type Site, type Tenant } from './site.ts';

/** The name of the volume, the account and the bucket that change. */
export const BUSY = 'busy';
/** The volume and the bucket hold this many of the last steps. */
const WINDOW = 32;
const STRIDE_BYTES = 256 << 10;
const PAUSE_MS = 10;

const pathOf = (step: number) => `${BUSY}/${BULK_PREFIX}${step}`;

/** Returns the result of `work`, and the number of steps during it. Each step is a write, an upload and a deletion. */
export async function underLoad<Result>(site: Site, tenant: Tenant, work: () => Promise<Result>) {
  const { bulk } = await site.connect(tenant);
  await bulk.ask('PUT', BUSY, Buffer.alloc(0));
  await site.admin.request('createVolume', { body: { name: BUSY, size: WINDOW * STRIDE_BYTES } });
  return withNbd(site.uri(BUSY), async (disk) => {
    let steps = 0;
    const advance = async () => {
      const page = Buffer.alloc(4096);
      page.writeUInt32BE(++steps);
      await disk.write((steps % WINDOW) * STRIDE_BYTES, page);
      await bulk.ask('PUT', pathOf(steps), bodyOf(pathOf(steps)));
      if (steps > WINDOW) await bulk.ask('DELETE', pathOf(steps - WINDOW));
    };
    while (steps < WINDOW) await advance();
    let isDone = false;
    const repeat = async (action: () => Promise<void>) => {
      for (; !isDone; await sleep(PAUSE_MS)) await action();
    };
    const worked = work().finally(() => {
      isDone = true;
    });
    const [result] = await Promise.all([worked, repeat(advance), repeat(() => collect(site.admin))]);
    await disk.flush();
    return { result, steps: steps - WINDOW };
  });
}

/** The volume and the bucket must each be as they were at one instant. */
export async function expectConsistent(site: Site, tenant: Tenant): Promise<void> {
  const data = Buffer.from(await withNbd(site.uri(BUSY), (disk) => disk.read(0, WINDOW * STRIDE_BYTES)));
  const { Contents = [] } = await (await site.connect(tenant)).sdk.listObjectsV2({ Bucket: BUSY });
  const written = range(WINDOW).map((slot) => data.readUInt32BE(slot * STRIDE_BYTES));
  const uploaded = Contents.map(({ Key }) => Number(Key!.slice(BULK_PREFIX.length)));
  for (const steps of [written, uploaded]) {
    const isWindow = steps.sort((a, b) => a - b).every((step, place) => step > 0 && step === steps[0]! + place);
    assert(isWindow && [WINDOW, WINDOW + 1].includes(steps.length), `the restored steps are ${steps.join()}`);
  }
}
