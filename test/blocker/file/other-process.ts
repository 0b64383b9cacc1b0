/**
 * A second daemon on a test's store: `other-process.ts DIRECTORY CLUSTER open|work [on]`. It reports to the test that
 * forked it.
 */
import { done, generationOf, owner, pattern } from '../../contract/store-support.ts';
import { openFiles } from '../support.ts';

export interface Report {
  readonly error: string | null;
  /** The number of acknowledged objects and records. */
  readonly acknowledged: number;
}

const [directory, clusterId, task, on] = process.argv.slice(2) as [string, string, string, string | undefined];

function sendReport(report: Report): void {
  process.send?.(report);
}

async function work(): Promise<void> {
  const store = await openFiles(directory, { clusterId });
  if (task === 'open') return;
  const volume = await owner(store, 1, 1);
  await volume.writeHeader(pattern(1, 100));
  for (let count = 0; count < 20; count++) {
    await done((waiter) => volume.object(generationOf(1), count).create(0, pattern(count, 512), waiter));
    await done((waiter) => volume.appendJournal(1, count * 10, pattern(2, 10), waiter));
  }
  sendReport({ error: null, acknowledged: 20 });
  // Keep writing like an owner that has not detected its replacement, to a new segment each time.
  for (let segment = 2; on !== undefined; segment++) {
    await done((waiter) => volume.appendJournal(segment, 0, pattern(7, 10), waiter));
    if (segment % 100 === 0) await volume.writeHeader(pattern(8, 100));
  }
  await new Promise(() => {});
}

// The IPC channel to the test keeps the process alive.
process.on('message', () => {});
work().then(
  () => sendReport({ error: null, acknowledged: 0 }),
  (error: { code?: string }) => sendReport({ error: error.code ?? String(error), acknowledged: 0 }),
);
