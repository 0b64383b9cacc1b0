import { serviceStartCommand } from '../../base/index.ts';
import { quoted } from '../../terminal/text.ts';

/** The command line that starts the node of a configuration file. */
export function startCommand(configFile: string): string {
  return serviceStartCommand(configFile) ?? `archipelago node start --config ${quoted(configFile)}`;
}
