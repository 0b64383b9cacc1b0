/**
 * Preloaded into a daemon. It appends to a file the CPU time that the main thread has used between two runs of a
 * timer. That includes V8's garbage collection, and leaves out the time of other processes.
 */
import { appendFileSync, existsSync } from 'node:fs';

const MIN_CPU_MS = 3;
const { searchParams } = new URL(import.meta.url);
const [file, socket] = [searchParams.get('file')!, searchParams.get('socket')!];

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

// The child processes are not measured.
delete process.env['NODE_OPTIONS'];
let wasListening = false;
let beforeMs = 0;
setInterval(() => {
  const usedMs = cpuMs() - beforeMs;
  // A starting node loads its modules before it has an admin socket.
  if (usedMs >= MIN_CPU_MS && wasListening) appendFileSync(file, `${usedMs}\n`);
  wasListening ||= existsSync(socket);
  beforeMs = cpuMs();
}, 1).unref();
