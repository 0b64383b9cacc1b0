/** A guest that queues far more than its I/O limit allows, with discards of whole gibibytes. Its disk lasts a workday. */
import { stampedBytes } from '../../lifecycle/content.ts';
import { Drive } from './drive.ts';
import type { FleetContext } from './fleet.ts';

const QUEUE_DEPTH = 32;
const REGION_BYTES = 2 ** 30;
const PAGE = { offset: 0, length: 4096 };
const ROUNDS = 3;
const IOPS = 30;

export async function runGreedyGuest(month: FleetContext): Promise<void> {
  const { request, cluster, day, count, violation } = month;
  const name = `greedy${day}`;
  await request('createVolume', { query: { ifMissing: true }, body: { name, size: QUEUE_DEPTH * REGION_BYTES } });
  await request('limitVolume', { name, body: { iops: IOPS } });
  const drive = new Drive(month, name, cluster.names[day % cluster.names.length]!);
  const expectPage = async (offset: number, expected: Uint8Array) => {
    const data = await drive.perform(`read ${offset}`, (client) => client.read(offset, PAGE.length));
    if (Buffer.compare(data, expected) === 0) count('greedyReads');
    else violation('content', `${name} has wrong data at ${offset}`);
  };
  const useRegion = async (offset: number) => {
    for (let round = 0; round < ROUNDS; round++) {
      const page = stampedBytes(PAGE, count('stamps'));
      await drive.perform(`write ${offset}`, (client) => client.write(offset, page));
      await expectPage(offset, page);
      await drive.perform(`trim ${offset}`, (client) => client.trim(offset, REGION_BYTES));
      await expectPage(offset, new Uint8Array(PAGE.length));
    }
  };
  await Promise.all(Array.from({ length: QUEUE_DEPTH }, (_, place) => useRegion(place * REGION_BYTES)));
  await drive.detach();
  await request('removeVolume', { name, query: { ifExists: true, permanent: true } });
}
