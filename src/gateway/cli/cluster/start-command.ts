import { serviceStartCommand } from '../../../base/index.ts';
import { quoted } from '../../../terminal/text.ts';

/** Returns the shell command that starts the node with this configuration file. */
export function startCommand(configFile: string): string {
  return serviceStartCommand(configFile) ?? `archipelago node start --config ${quoted(configFile)}`;
}
