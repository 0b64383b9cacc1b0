/** What runs in the thread of `log-thread.ts`. */
import { parentPort } from 'node:worker_threads';
import { ArchipelagoError } from '../../base/index.ts';
import { systemFiles } from './file-system.ts';
import type { LogAnswer, LogRequest } from './log-thread.ts';
import { isDead } from './owner-process.ts';
import type { LogParts } from './parts.ts';
import { sharedFiles } from './shared-files.ts';
import { takeLogOver } from './takeover.ts';

function answer({ place, volume, epoch, clean }: LogRequest): LogAnswer {
  const parts: LogParts = { ...place, files: place.isShared ? sharedFiles : systemFiles, isDead: (owner) => isDead(owner, place.process) };
  try {
    return { taken: takeLogOver(parts, volume, epoch, clean) };
  } catch (error) {
    return { error: ArchipelagoError.from(error, 'taking a log over').toBody() };
  }
}

parentPort?.on('message', (request: LogRequest) => parentPort?.postMessage(answer(request)));
parentPort?.postMessage('ready');
