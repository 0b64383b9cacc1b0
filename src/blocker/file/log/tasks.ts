/**
 * The work that consists of many synchronous calls. Arguments and results are plain data, so that a task can run in a
 * worker thread (`thread.ts`). All of them do in a process that must not block, and in a shared directory.
 */

import type { LogParts } from '../parts.ts';
import { measurePaths, peekLog } from '../space-meter.ts';
import { restoreDisplaced } from './displaced.ts';
import { removeLogs } from './removal.ts';
import { sealLogsSync } from './seal.ts';
import { findNewestLog, isWrittenBack, readFailures, readNewestHeader, readNewestLog } from './stored-logs.ts';
import { recordCache, recordOwner, takeLogOver } from './takeover.ts';
import { takeoverBytes } from './takeover-space.ts';

const TASKS = {
  findNewestLog,
  isWrittenBack,
  measurePaths,
  peekLog,
  readFailures: ({ files }: LogParts, path: string) => readFailures(files, path),
  readNewestHeader,
  readNewestLog,
  recordCache,
  recordOwner,
  removeLogs,
  restoreDisplaced,
  sealLogsSync,
  takeLogOver,
  takeoverBytes,
};

type Tasks = typeof TASKS;
export type LogTask = keyof Tasks;

export type RunLogTask = <Task extends LogTask>(
  task: Task,
  ...args: Parameters<Tasks[Task]> extends [unknown, ...infer Args] ? Args : never
) => Promise<ReturnType<Tasks[Task]>>;

export function executeLogTask(parts: LogParts, task: LogTask, args: readonly unknown[]): unknown {
  return (TASKS[task] as (parts: LogParts, ...args: readonly unknown[]) => unknown)(parts, ...args);
}

/** Runs tasks on the calling thread. */
export function inlineLogTasks(parts: LogParts): RunLogTask {
  return async (task, ...args) => executeLogTask(parts, task, args) as never;
}
