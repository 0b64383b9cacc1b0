/** What the backup benchmarks share. */
import { awsEnvironment, type Minio } from '../../../chaos/process/minio.ts';

/** Replaces the AWS environment, which the CLI and restic inherit. */
export function useServer(server: Minio): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
  Object.assign(process.env, awsEnvironment(server));
}

/** Returns the seconds and the result. */
export async function timed<Result>(work: () => Promise<Result>): Promise<[number, Result]> {
  const startedMs = performance.now();
  const result = await work();
  return [(performance.now() - startedMs) / 1000, result];
}
