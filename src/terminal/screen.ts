/** A full-screen display on the terminal's alternate screen, with single-key input. */
import { shorten } from './text.ts';

/** Selects the alternate screen, hides the cursor and disables line wrapping. `LEAVE` undoes that. */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l';
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l';
const CTRL_C = '\x03';
const CTRL_D = '\x04';
const CTRL_Z = '\x1a';
const CTRL_BACKSLASH = '\x1c';
const END_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;
/** For a terminal that reports no size. */
const DEFAULT_SIZE = { columns: 80, rows: 24 };

export interface ScreenLine {
  /** Must contain no control characters. */
  readonly text: string;
  readonly isHeader?: true;
}

export interface ScreenEvents {
  key(key: string): void;
  /** The size has changed, or the process has continued after a stop. */
  redraw(): void;
  /** The user or a signal has ended the display. */
  end(): void;
}

export function hasScreen(): boolean {
  return process.stdout.isTTY === true && process.env['TERM'] !== 'dumb';
}

export class Screen {
  private readonly events: ScreenEvents;
  private readonly input = process.stdin.isTTY ? process.stdin : null;

  /** Takes over the terminal until `close` or the exit of the process. */
  constructor(events: ScreenEvents) {
    this.events = events;
    this.listen('on');
    // A read fails once the terminal has hung up, and so does the last `setRawMode`.
    this.input?.setEncoding('utf8').on('error', events.end);
    this.enter();
  }

  get size(): { columns: number; rows: number } {
    const { columns, rows } = process.stdout;
    return { columns: columns || DEFAULT_SIZE.columns, rows: rows || DEFAULT_SIZE.rows };
  }

  draw(lines: readonly ScreenLine[]): void {
    const { columns, rows } = this.size;
    const text = Array.from({ length: rows }, (_, row) => {
      const { text = '', isHeader = false } = lines[row] ?? {};
      const fitted = shorten(text, columns);
      return `\x1b[${row + 1};1H\x1b[K${isHeader ? `\x1b[7m${fitted}\x1b[m` : fitted}`;
    });
    process.stdout.write(text.join(''));
  }

  close(): void {
    this.listen('off');
    this.input?.pause();
    this.leave();
  }

  private listen(method: 'on' | 'off'): void {
    for (const signal of END_SIGNALS) process[method](signal, this.events.end);
    process[method]('SIGTSTP', this.suspend);
    process[method]('exit', this.leave);
    process.stdout[method]('resize', this.events.redraw);
    this.input?.[method]('data', this.received);
  }

  private enter(): void {
    this.input?.setRawMode(true);
    process.stdout.write(ENTER);
  }

  private readonly leave = (): void => {
    process.stdout.write(LEAVE);
    this.input?.setRawMode(false);
  };

  /** Stops the process group, as the terminal would. The call returns when the shell has continued it. */
  private readonly suspend = (): void => {
    this.leave();
    process.off('SIGTSTP', this.suspend);
    process.kill(0, 'SIGTSTP');
    process.on('SIGTSTP', this.suspend);
    this.enter();
    this.events.redraw();
  };

  /** In raw mode, the terminal sends these control keys as characters and raises no signal. */
  private readonly received = (keys: string): void => {
    // The letters in the escape sequence of a function key are not key presses.
    if (keys.startsWith('\x1b')) return;
    for (const key of keys) {
      if (key === CTRL_C || key === CTRL_D || key === CTRL_BACKSLASH) this.events.end();
      else if (key === CTRL_Z) this.suspend();
      else this.events.key(key);
    }
  };
}
