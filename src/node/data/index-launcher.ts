/** Creates index processes, and ends the one that an earlier data process has left behind. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Clock, type Log, pause } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { IndexInstance } from '../../cluster/index-child.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { INDEX_NODE_FLAGS } from '../../daemon/flags.ts';
import { identityOf, isRunning, readPidFile, signalProcess } from '../../daemon/processes.ts';
import { INDEX_PID_FILE } from '../../daemon/start-checks.ts';
import { POLL_MS } from '../../daemon/supervisor.ts';
import { wasUpgraded } from '../../daemon/upgrade-guard.ts';
import { LinePort, memoryPorts } from '../../rpc/index.ts';
import { serveIndex } from '../index/services.ts';

export interface LauncherOptions {
  readonly config: Pick<NodeConfig, 'dataDirectory'>;
  readonly store: BlockStore;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Starts an index process. Where that is impossible, its services run in this process: the `memory` store cannot be
 * shared, a process of an upgraded installation may use another protocol, and GC must run on a full file system.
 */
export async function launchIndex(options: LauncherOptions, env: NodeJS.ProcessEnv): Promise<IndexInstance> {
  const { config, store, log } = options;
  if (store.kind === 'memory') return embedIndex(options);
  try {
    if (wasUpgraded()) throw new Error('the installation was upgraded');
    return await spawnIndex(join(config.dataDirectory, INDEX_PID_FILE), env);
  } catch (error) {
    log.warn({ error: String(error) }, 'the object index and GC run in the data process until this node restarts');
    return embedIndex(options);
  }
}

/**
 * Runs the services of an index process in this one.
 * @public Simulated nodes use it.
 */
export function embedIndex({ store, clock, log }: Omit<LauncherOptions, 'config'>): IndexInstance {
  const [port, childPort] = memoryPorts();
  serveIndex(childPort, clock, async () => ({ store, log, listen: async () => null }));
  return { pid: null, port };
}

async function spawnIndex(pidFile: string, env: NodeJS.ProcessEnv): Promise<IndexInstance> {
  const entry = fileURLToPath(new URL('../index/main.ts', import.meta.url));
  const child = spawn(process.execPath, [...INDEX_NODE_FLAGS, entry], {
    env,
    stdio: ['ignore', 'inherit', 'inherit', 'pipe'],
  });
  await once(child, 'spawn');
  try {
    // The process does nothing before its `start`, so it need not be found until this file is complete. A power failure
    // ends it, so the file need not be synced.
    writeFileSync(pidFile, `${JSON.stringify(identityOf(child.pid!))}\n`);
  } catch (error) {
    child.kill('SIGKILL');
    throw error;
  }
  return { pid: child.pid!, port: new LinePort(child.stdio[3] as Socket) };
}

/**
 * Resolves when the index process of the previous data process is dead. That must precede this node's `startNode`,
 * which ends its ownerships without waiting for its lease: a paused index process would resume with a valid deadline,
 * and acknowledge changes that the next owner has not read.
 */
export async function endLeftoverIndex({ config, clock, log }: Omit<LauncherOptions, 'store'>): Promise<void> {
  const previous = readPidFile(join(config.dataDirectory, INDEX_PID_FILE));
  if (previous === null || !isRunning(previous)) return;
  log.warn({ pid: previous.pid }, 'the index process of an earlier data process is still running: killing it');
  signalProcess(previous.pid, 'SIGKILL');
  while (isRunning(previous)) await pause(clock, POLL_MS);
}
