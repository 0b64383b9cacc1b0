/** The entry point of the worker thread of `log/thread.ts`. A running node loads this path after an upgrade. */
import { parentPort, workerData } from 'node:worker_threads';
import { ArchipelagoError, loadTrimmer } from '../../base/index.ts';
import { executeLogTask } from './log/tasks.ts';
import type { LogPlace, LogRequest, LogResponse } from './log/thread.ts';
import type { LogParts } from './parts.ts';
import { usingReserve } from './reserve/files.ts';
import { releasePiece } from './reserve/pieces.ts';
import { systemFiles } from './system/file-system.ts';
import { nfsFiles } from './system/nfs-files.ts';
import { isDead } from './system/owner-process.ts';
import { pinnedFiles } from './system/pinned-files.ts';
import { onServer } from './system/shared-files.ts';

const place: LogPlace = workerData;
const system = pinnedFiles(place.isNfs ? nfsFiles : systemFiles, place.pin);
const files = usingReserve(system, () => releasePiece(place.pin.path, 0));
const parts: LogParts = {
  ...place,
  files: place.isShared ? onServer(files) : files,
  isDead: (owner) => isDead(owner, place.process),
};

function respond({ task, args }: LogRequest): LogResponse {
  try {
    return { value: executeLogTask(parts, task, args) };
  } catch (error) {
    if (error instanceof ArchipelagoError) return { error: error.toBody() };
    const { message, code, errno, syscall, path } = error as NodeJS.ErrnoException;
    return { systemError: { message, code, errno, syscall, path } };
  }
}

parentPort?.on('message', (request: LogRequest) => parentPort?.postMessage(respond(request)));
parentPort?.postMessage('ready');
// The thread allocates too little for V8 ever to collect what the loading of its modules has left.
loadTrimmer()?.compactHeap();
