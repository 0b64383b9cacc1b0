/** The entry point of the worker thread of `log-thread.ts`. */
import { parentPort } from 'node:worker_threads';
import { ArchipelagoError } from '../../base/index.ts';
import { systemFiles } from './file-system.ts';
import type { LogRequest, LogResponse } from './log-thread.ts';
import { isDead } from './owner-process.ts';
import type { LogParts } from './parts.ts';
import { usingReserve } from './reserve-files.ts';
import { releasePiece } from './reserve-pieces.ts';
import { onServer } from './shared-files.ts';
import { takeLogOver } from './takeover.ts';

function execute(request: LogRequest): unknown {
  if ('remove' in request) return systemFiles.rmSync(request.remove, { recursive: true, force: true });
  const { place, volume, epoch, clean } = request;
  const files = usingReserve(systemFiles, () => releasePiece(place.directory, 0));
  const parts: LogParts = {
    ...place,
    files: place.isShared ? onServer(files) : files,
    isDead: (owner) => isDead(owner, place.process),
  };
  return takeLogOver(parts, volume, epoch, clean);
}

function respond(request: LogRequest): LogResponse {
  try {
    return { value: execute(request) };
  } catch (error) {
    return { error: ArchipelagoError.from(error, 'the log of a volume').toBody() };
  }
}

parentPort?.on('message', (request: LogRequest) => parentPort?.postMessage(respond(request)));
parentPort?.postMessage('ready');
