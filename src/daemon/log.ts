/** A daemon's log: JSON lines on standard output, which `up` and systemd capture. */
import { isatty } from 'node:tty';
import { type DestinationStream, pino } from 'pino';
import { escapeJsonControls, isJournal, JOURNAL_PREFIXES, type Log } from '../base/index.ts';
import type { NodeConfig } from './config.ts';

/**
 * The control process renews leases and the data process serves guests, so neither may block on its log. Lines beyond
 * this buffer size are dropped. The others are written at the latest when the process exits.
 */
const NON_BLOCKING = { sync: false, maxLength: 4 << 20 };

/** pino begins each line with `{"level":` and a number of two digits. */
const LEVEL_OFFSET = '{"level":'.length;

/** `role` is the kind of the process, or of its job. */
export function openLog(config: Pick<NodeConfig, 'name' | 'logLevel'>, role: string): Log {
  const streamWrite = isJournal(1)
    ? (line: string) => journalPrefix(line) + escapeJsonControls(line)
    : escapeJsonControls;
  const logger = pino(
    {
      level: config.logLevel,
      base: { node: config.name, role },
      timestamp: pino.stdTimeFunctions.isoTime,
      hooks: { streamWrite },
    },
    openDestination(role === 'control' || role === 'data' ? NON_BLOCKING : { sync: true }),
  );
  return logger as Log;
}

function journalPrefix(line: string): string {
  const level = pino.levels.labels[Number(line.slice(LEVEL_OFFSET, LEVEL_OFFSET + 2))];
  return JOURNAL_PREFIXES[level as keyof typeof JOURNAL_PREFIXES];
}

/** After a terminal hangup, lines are dropped: the failed writes would prevent a clean stop. */
function openDestination(options: { sync: boolean }): DestinationStream {
  const destination = pino.destination(options);
  if (!isatty(1)) return destination;
  let isOpen = true;
  destination.on('error', () => {
    isOpen = false;
    // Otherwise pino would retry the write for ever when the process exits.
    destination.destroy();
  });
  return { write: (line) => isOpen && isatty(1) && destination.write(line) };
}

/**
 * Exits on any uncaught error. After a failed assertion the state in memory cannot be trusted, so nothing is cleaned
 * up: the next start recovers as after a crash.
 */
export function dieOnBugs(log: Log): void {
  const die = (error: unknown): void => {
    log.error({ error: error instanceof Error ? error.stack : String(error) }, 'stopping: unexpected error');
    process.exit(1);
  };
  process.on('uncaughtException', die);
  process.on('unhandledRejection', die);
}
