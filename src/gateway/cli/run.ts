/** The CLI's entry point. Daemons start through it too, so it imports the commands lazily. */
import type { CliContext } from './program.ts';

/** Runs one command line; resolves to its exit status. */
export async function runCli(args: readonly string[], context: CliContext): Promise<number> {
  // bin/vlmc.js passes this marker.
  if (args[0] === '_vlmc')
    return (await import('../../integrations/vlmc/run.ts')).runVlmc(args.slice(1), context.clock);
  const program = await import('./program.ts');
  return program.runCli(args, context);
}
