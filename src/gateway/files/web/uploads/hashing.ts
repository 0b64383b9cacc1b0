/** The hash workers. Each upload in flight uses at most one. */
import { startWorker } from '../../../web/worker.ts';
import type { DigestRequest, Digests } from './digests.ts';
import type { UploadTools } from './transfer.ts';

/** Chromium refuses to read a file that has changed since the user chose it. Firefox returns the new bytes. */
const REPORTS_CHANGES = navigator.userAgent.includes('Chrome/');

const idle: Worker[] = [];

export const hashInWorker: UploadTools['hash'] = async (file, { signal, onProgress }) => {
  signal.throwIfAborted();
  const worker = idle.pop() ?? startWorker('hash-worker');
  const { promise, resolve, reject } = Promise.withResolvers<Digests | null>();
  const abort = () => reject(signal.reason);
  signal.addEventListener('abort', abort);
  worker.onmessage = ({ data }) => (typeof data === 'number' ? onProgress(data) : resolve(data));
  worker.onerror = () => reject(new Error('The page could not prepare the file. Try again, or reload the page.'));
  worker.postMessage({ file, readsTwice: !REPORTS_CHANGES } satisfies DigestRequest);
  try {
    const digests = await promise;
    idle.push(worker);
    return digests;
  } catch (error) {
    worker.terminate();
    throw error;
  } finally {
    signal.removeEventListener('abort', abort);
  }
};

export function stopIdleWorkers(): void {
  for (const worker of idle.splice(0)) worker.terminate();
}
