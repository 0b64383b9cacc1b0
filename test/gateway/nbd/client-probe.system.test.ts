/** The check of a TCP client whose socket the server has stopped reading. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdServer } from '../../../src/gateway/nbd/server.ts';
import { systemError } from '../../support/system-errors.ts';
import { requireTools } from '../../support/tools.ts';
import { RamVolume } from './ram-device.ts';
import { serve, until } from './support.ts';

vi.mock('node:fs/promises', { spy: true });

const WRITES = 24;

/** Queues more writes than the server reads, and then evaluates one expression per line. */
const CLIENT = `
import ctypes, nbd, socket, struct, sys
h = nbd.NBD()
h.set_request_structured_replies(sys.argv[2] == 'true')
h.connect_uri(sys.argv[1])
raw = socket.socket(fileno=h.aio_get_fd())
errors = []
for at in range(${WRITES}): h.aio_pwrite(bytes(1 << 20), 0, lambda error: errors.append(error.value) or 1)
while h.poll(500): pass

def drop_packets():
    program = ctypes.create_string_buffer(struct.pack('HBBI', 6, 0, 0, 0))
    raw.setsockopt(socket.SOL_SOCKET, 26, struct.pack('HL', 1, ctypes.addressof(program)))
def accept_packets(): raw.setsockopt(socket.SOL_SOCKET, 27, 0)
def results():
    while h.aio_in_flight(): h.poll(-1)
    return errors
for line in sys.stdin: print(eval(line), flush=True)`;

async function stalledClient(isStructured = true) {
  let delayed: (() => void)[] | null = [];
  const volume = new RamVolume(1 << 20, { schedule: (run) => (delayed === null ? run() : delayed.push(run)) });
  volume.isThrottled = true;
  const resume = () => {
    const runs = delayed ?? [];
    delayed = null;
    for (const run of runs) run();
  };
  const { directory, log } = await serve({ v: volume });
  const server = await NbdServer.listen({ host: '127.0.0.1', port: 0 }, { directory, log, clock: systemClock });
  const child = spawn('python3', ['-c', CLIENT, `nbd://127.0.0.1:${server.port}/v`, String(isStructured)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  onTestFinished(() => {
    child.kill('SIGKILL');
    resume();
    return server.close({ signal: AbortSignal.abort() });
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const evaluate = async (expression: string) => {
    child.stdin.write(`${expression}\n`);
    return (await lines.next()).value!;
  };
  await evaluate('None');
  const io = volume.lastIo!;
  /** Resolves once a check has to wait for a probe. The result is called with `isAbandoned`. */
  const startProbe = async () => {
    const checked = vi.fn();
    await until(() => {
      checked.mockClear();
      io.checkClient(() => checked(io.isAbandoned()));
      return checked.mock.calls.length === 0 || io.isAbandoned();
    });
    return checked;
  };
  return { volume, child, resume, evaluate, startProbe };
}

async function isAbandoned({ mock }: ReturnType<typeof vi.fn>): Promise<boolean> {
  await until(() => mock.calls.length > 0);
  return mock.calls[0]![0];
}

requireTools(['nbdsh', 'python3'])('the probe of a stalled TCP client', () => {
  it('finds that the client was killed', async () => {
    const { child, startProbe } = await stalledClient();
    child.kill('SIGKILL');
    await once(child, 'exit');
    expect(await isAbandoned(await startProbe())).toBe(true);
  });

  it("confirms no client while the kernel's table is unreadable", async () => {
    const { startProbe } = await stalledClient();
    const read = vi.mocked(readFile).mockRejectedValue(systemError('EMFILE', 'open'));
    onTestFinished(() => void read.mockReset());
    const checked = await startProbe();
    read.mockClear();
    await until(() => read.mock.calls.length > 6 || checked.mock.calls.length > 0);
    expect(checked).not.toHaveBeenCalled();
    read.mockReset();
    expect(await isAbandoned(checked)).toBe(false);
  });

  it('waits for the acknowledgement of a slow or unreachable host', async () => {
    const { evaluate, startProbe } = await stalledClient();
    await evaluate('drop_packets()');
    const checked = await startProbe();
    await sleep(500);
    expect(checked).not.toHaveBeenCalled();
    await evaluate('accept_packets()');
    expect(await isAbandoned(checked)).toBe(false);
  });

  it.each([
    { isStructured: true, errno: 0 },
    { isStructured: true, errno: 28 },
    { isStructured: false, errno: 0 },
    { isStructured: false, errno: 28 },
  ])('becomes the start of a valid reply: %o', async ({ isStructured, errno }) => {
    const { volume, resume, evaluate, startProbe } = await stalledClient(isStructured);
    expect(await isAbandoned(await startProbe())).toBe(false);
    if (errno !== 0) volume.failure = new ArchipelagoError('no-space', 'the store is full');
    resume();
    expect(JSON.parse(await evaluate('results()'))).toEqual(Array(WRITES).fill(errno));
  });

  it('is possible four times before a reply, and does not block requests after that', async () => {
    const { volume, resume, evaluate, startProbe } = await stalledClient();
    for (let probe = 0; probe < 4; probe++) expect(await isAbandoned(await startProbe())).toBe(false);
    await sleep(500);
    const checked = vi.fn();
    volume.lastIo!.checkClient(checked);
    expect(checked).toHaveBeenCalled();
    resume();
    expect(JSON.parse(await evaluate('results()'))).toEqual(Array(WRITES).fill(0));
  });
});
