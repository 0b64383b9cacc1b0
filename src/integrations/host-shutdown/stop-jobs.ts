/**
 * The progress of a shutdown under systemd. Units cannot express "stop after every user of a volume": any service may
 * be one, and ordering them all after the node would make them wait for a quorum at boot. So the node waits at run time
 * until no other unit can stop before it.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { promisify } from 'node:util';
import { type Clock, pause } from '../../base/index.ts';
import { tryRun } from '../host-device/programs.ts';

const OWN_UNIT = 'archipelago-host.service';
const POLL_MS = 250;
/** Between the end of one job and the start of the next, no job runs. */
const IDLE_POLLS = 3;

export async function isShuttingDown(): Promise<boolean> {
  return existsSync('/run/systemd/system') && (await tryRun('systemctl', 'is-system-running')).output === 'stopping';
}

/** Resolves when all remaining stop jobs wait for this one. Each job has the time limit of its own unit. */
export async function waitForStopJobs(clock: Clock, report: (line: string) => void): Promise<void> {
  let previous = '';
  let reported = '';
  for (let idlePolls = 0; idlePolls < IDLE_POLLS; await pause(clock, POLL_MS)) {
    const { stdout } = await promisify(execFile)('systemctl', ['list-jobs', '--no-legend', '--plain', '--full']);
    const stopping = [...stdout.matchAll(/^\s*\d+\s+(\S+)\s+stop\s+running\s*$/gm)]
      .map(([, unit]) => unit)
      .filter((unit) => unit !== OWN_UNIT);
    idlePolls = stopping.length === 0 && stdout === previous ? idlePolls + 1 : 0;
    previous = stdout;
    const names = stopping.join(', ');
    if (names !== '' && names !== reported) report(`Waiting for ${names}`);
    reported = names;
  }
}
