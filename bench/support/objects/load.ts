/**
 * A load generator process: 64 uploaders, one client that lists, and 1,000 clients that send one byte per second. It
 * prints its counts when it is stopped. Arguments: `AUTH_URL USER KEY`.
 */
import { connect, type Socket } from 'node:net';
import { ObjectClient } from './client.ts';

const CLIENTS = 64;
const SLOW_CLIENTS = 1000;
const CONTAINER = 'small';
const SMALL = Buffer.alloc(4096, 'x');

const [authUrl = '', user = '', key = ''] = process.argv.slice(2);
const client = new ObjectClient(CLIENTS + 1);
await client.signIn(authUrl, user, key);
let isOver = false;
let uploads = 0;
let lists = 0;
let cutOff = 0;
const slow = new Set<Socket>();

async function upload(): Promise<void> {
  while (!isOver) await client.ask('PUT', `${CONTAINER}/beside guests ${uploads++}`, SMALL);
}

async function list(): Promise<void> {
  while (!isOver) {
    await client.ask('GET', `${CONTAINER}?format=json`);
    lists++;
  }
}

/** Never finishes its request line, and reconnects when the server closes the connection. */
function sendSlowly(): void {
  if (isOver) return;
  const { hostname, port } = new URL(authUrl);
  const socket = connect(Number(port), hostname, () => socket.write('GET /'));
  const timer = setInterval(() => socket.write('a'), 1000);
  socket.on('error', () => undefined);
  socket.on('close', () => {
    clearInterval(timer);
    cutOff++;
    setTimeout(sendSlowly, 1000);
  });
  slow.add(socket);
}

process.stdin.once('end', () => {
  isOver = true;
});
process.stdin.resume();
for (let count = 0; count < SLOW_CLIENTS; count++) sendSlowly();
process.stdout.write('begun\n');
await Promise.all([list(), ...Array.from({ length: CLIENTS }, upload)]);
client.close();
for (const socket of slow) socket.destroy();
process.stdout.write(`${JSON.stringify({ uploads, lists, cutOff })}\n`);
