/** The smoke test for every form of installation: one node writes a volume, and another node reads it. */
import { qemuIo } from './clients.ts';

/** `archipelago` must run the CLI and return its output. */
export async function writeHereReadThere(archipelago: (...args: string[]) => Promise<string>): Promise<void> {
  await archipelago('volume', 'create', 'disk', '--size', '64M');
  const uriAt = async (node: string) => (await archipelago('volume', 'uri', 'disk', '--node', node)).trim();
  await qemuIo(await uriAt('n1'), 'write -P 0x5a 1M 1M', 'flush');
  await qemuIo(await uriAt('n2'), 'read -P 0x5a 1M 1M', 'read -P 0 0 1M');
}
