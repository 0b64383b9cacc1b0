/** The upload queue of this tab. It outlives a session, so that its user can sign in again and continue. */
import { signal } from '@preact/signals';
import { Semaphore } from '../../../../base/portable.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { nowMs, setTimer, sleep } from '../../../web/clock.ts';
import { toastError } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { refuseNewReaders } from '../changes.ts';
import { FolderWatch } from '../folder-watch.ts';
import { displayName, type Entry, type Place } from '../places.ts';
import { notifyChange } from '../resource.ts';
import { expireSession, session } from '../session.ts';
import { withConsent } from '../sharing/readers.tsx';
import { hashInWorker, stopIdleWorkers } from './hashing.ts';
import { planUploads } from './plan.ts';
import { signedOutError } from './problems.ts';
import { MAX_UPLOADS, type Source, UploadQueue } from './queue.ts';
import { sendOnce } from './requests.ts';
import type { UploadTools } from './transfer.ts';

const RENDER_MS = 150;
const RELOAD_LISTS_MS = 3000;

/** A browser opens six connections to a server, and the rest of the page needs some. */
const connections = new Semaphore(4);
let current: { readonly user: string; readonly queue: UploadQueue } | null = null;
let dropsBeingRead = 0;
let isRenderDue = false;
let listed = { atMs: 0, files: 0 };

/** The queue changes in place, and this signal gets a new value soon after. */
export const uploads = signal<{ queue: UploadQueue | null; isReading: boolean }>({ queue: null, isReading: false });

export async function startUploads(folder: Place, sources: Source[] | Promise<Source[]>): Promise<void> {
  current ??= { user: client().user, queue: new UploadQueue(createTools(), renderSoon) };
  const [{ queue }, own] = [current, client()];
  dropsBeingRead++;
  renderSoon();
  try {
    const given = await sources;
    // The queue refuses a longer list, which therefore needs no checks.
    await enqueue(own, queue, folder, given.length > MAX_UPLOADS ? given : await planUploads(own, folder, given));
  } catch (error) {
    toastError(error);
  }
  dropsBeingRead--;
  render();
}

function enqueue(own: Session, queue: UploadQueue, folder: Place, sources: Source[]): Promise<void> {
  const paths = sources.flatMap(({ path, problem }) => (problem === undefined ? path : []));
  return withConsent({ folder, action: 'Upload' }, async (acceptsReaders) => {
    if (!acceptsReaders && sources.length <= MAX_UPLOADS) await refuseNewReaders(own, folder, paths);
    queue.add(folder, sources, new FolderWatch(folder));
  });
}

/** A move or a deletion takes only the files that exist, so a later one would bring the old name back. */
export function refuseDuringUpload(items: readonly Entry[]): void {
  const busy = current?.queue.findBusy(items);
  if (busy !== undefined)
    throw new Error(`an upload to “${displayName(busy)}” is in progress. Wait until it has finished, or cancel it`);
}

function createTools(): UploadTools {
  const own = client();
  const sendAsUser: UploadTools['send'] = async (request, signal) => {
    const token = session.peek()?.token;
    if (token === undefined || client().user !== own.user) throw signedOutError();
    const response = await sendOnce(request, token, signal);
    if (response?.status === 401) expireSession(token);
    return response;
  };
  return {
    session: own,
    send: (request, signal) => connections.run(() => sendAsUser(request, signal), { signal }),
    hash: hashInWorker,
    pause: sleep,
  };
}

const isBusy = () => dropsBeingRead > 0 || (current?.queue.count('running', 'waiting') ?? 0) > 0;

function renderSoon(): void {
  if (isRenderDue) return;
  isRenderDue = true;
  setTimer(RENDER_MS, () => {
    isRenderDue = false;
    render();
  });
}

function render(): void {
  uploads.value = { queue: current?.queue ?? null, isReading: dropsBeingRead > 0 };
  const files = current?.queue.count('stored', 'unchanged') ?? 0;
  if (!isBusy()) stopIdleWorkers();
  else if (files === listed.files) return;
  if (isBusy() && nowMs() - listed.atMs < RELOAD_LISTS_MS) renderSoon();
  else {
    listed = { atMs: nowMs(), files };
    notifyChange();
  }
}

session.subscribe((started) => {
  if (started === null || current === null || client().user === current.user) return;
  current.queue.cancel();
  current = null;
  render();
});

addEventListener('beforeunload', (event) => {
  if (isBusy() || current?.queue.count('conflict')) event.preventDefault();
});
