/** `archipelago dashboard`: serves the dashboard on this host's loopback address. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { type Command, Option } from 'commander';
import type { Clock, Timer } from '../../base/index.ts';
import { printResult } from '../../terminal/output.ts';
import type { Link } from '../dashboard/local-server.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { parsePort } from './options/ports.ts';

const FOREGROUND_POLL_MS = 1000;

export function addDashboardCommand(program: Command, session: CliSession): void {
  addLeaf<{ port?: number; open: boolean }>(program, session, {
    usage: 'dashboard',
    summary: 'Open the dashboard in a browser',
    details:
      'Serves the dashboard on 127.0.0.1 until it is interrupted, and prints a link that signs in once, within ' +
      '15 minutes. Enter prints another link. The browser gets the permissions of this command. With --json, each ' +
      'link is one line. See docs/guides/monitoring.md.',
    options: [
      new Option('--port <port>', 'port on 127.0.0.1 (default: a free one)').argParser(parsePort),
      new Option('--no-open', 'print the link without starting a browser'),
    ],
    examples: ['dashboard', 'dashboard --no-open --port 7480'],
    async run({ options: { port = 0, open }, client, clock, asJson }) {
      // Imported lazily: no other command needs the server.
      const { LocalDashboard } = await import('../dashboard/local-server.ts');
      let links = 0;
      const announce = (link: Link) =>
        printResult({ json: link, text: links++ === 0 ? introduction(link) : `New link: ${link.url}` }, asJson);
      const dashboard = new LocalDashboard({ port, clock, locate: client, announce });
      await dashboard.listen();
      const interrupted = new Promise((resolve) => process.once('SIGINT', resolve).once('SIGTERM', resolve));
      dashboard.announceLink();
      if (open && hasDesktop()) openBrowser(dashboard.createOpenerUrl());
      const stopReading = onEnter(clock, () => dashboard.announceLink());
      await interrupted;
      stopReading();
      await dashboard.close();
      return null;
    },
  });
}

function introduction({ url }: Link): string {
  const { port } = new URL(url);
  const tunnel = `From your own computer, first run: ssh -N -L ${port}:127.0.0.1:${port} THIS_HOST`;
  return [
    `Dashboard: ${url}`,
    ...(process.env['SSH_CONNECTION'] ? [tunnel] : []),
    'The link signs in once. Press Enter for a new link, or Ctrl-C to stop.',
  ].join('\n');
}

function hasDesktop(): boolean {
  return ['DISPLAY', 'WAYLAND_DISPLAY', 'BROWSER'].some((name) => process.env[name]);
}

/** The browser has its own process group, so that Ctrl-C does not close it, and inherits no token. */
function openBrowser(url: string): void {
  const { ARCHIPELAGO_TOKEN: _, ...env } = process.env;
  spawn('xdg-open', [url], { stdio: 'ignore', detached: true, env })
    .on('error', () => {
      // Without xdg-open, the user opens the printed link.
    })
    .unref();
}

/** Calls `action` for each line on standard input. Returns a function that stops reading. */
function onEnter(clock: Clock, action: () => void): () => void {
  const { stdin } = process;
  let poll: Timer | null = null;
  // The kernel stops a background job that reads its terminal, as after `archipelago dashboard &`. A running job gets
  // no signal when it returns to the foreground.
  const follow = () => {
    poll?.cancel();
    poll = stdin.isTTY && isBackgroundJob() ? clock.setTimer(FOREGROUND_POLL_MS, follow) : null;
    if (poll === null) stdin.resume();
    else stdin.pause();
  };
  stdin.on('error', () => {
    // The dashboard works without input, as under nohup.
  });
  stdin.pause().on('data', (chunk: Buffer) => chunk.includes('\n') && action());
  process.on('SIGCONT', follow);
  follow();
  return () => {
    process.off('SIGCONT', follow);
    poll?.cancel();
    stdin.destroy();
  };
}

function isBackgroundJob(): boolean {
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const [, , group, , , foregroundGroup] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return group !== foregroundGroup;
}
