/** Runs in vitest's main process, before it starts any worker. */
export { startReaper as setup } from '../../chaos/process/reaper/start.ts';
