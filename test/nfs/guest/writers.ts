/** Runs verifying NBD clients in the guest. It serves `GET /COMMAND/NAME?uri=URI` on the socket in its argument. */
import { createServer } from 'node:http';
import { Writer } from '../../e2e/support/writer.ts';

const REQUESTS = 20;
const TIMEOUT_MS = 240_000;
const writers = new Map<string, Writer>();
const sequence = { next: 1 };

async function execute({ pathname, searchParams }: URL): Promise<void> {
  const [, command, name = ''] = pathname.split('/');
  const uri = searchParams.get('uri') ?? '';
  if (command === 'start') {
    const region = { start: Number(searchParams.get('start')), end: Number(searchParams.get('end')) };
    writers.set(name, await Writer.start({ uri, region, sequence, seed: writers.size, requestsPerSecond: 20 }));
  }
  const writer = writers.get(name)!;
  if (command === 'start' || command === 'progress') await writer.progress(REQUESTS, TIMEOUT_MS);
  if (command === 'pause') await writer.pause();
  if (command === 'stop') await writer.stop();
  if (command === 'stop' || command === 'verify') await writer.verify(uri);
  if (writer.errors.length > 0) throw writer.errors[0];
}

createServer((request, response) => {
  execute(new URL(request.url!, 'http://localhost')).then(
    () => response.end(),
    (error: unknown) => response.writeHead(500).end(String(error)),
  );
}).listen(process.argv[2]);
