/** A PostgreSQL server that archives its WAL with pgBackRest. It has only a Unix socket, and ends with the test. */
import { appendFileSync, chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { S3_APPLICATIONS } from '../../../chaos/process/postgres.ts';
import { atTestEnd, run, runToEnd } from './processes.ts';

/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;

const lines = (settings: object) =>
  Object.entries(settings)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('');

/** `repository` has pgBackRest's options for the stanza `main`. */
export async function createDatabase(repository: Record<string, string>) {
  const directory = mkdtempSync(join(tmpdir(), 'postgres-'));
  chownSync(directory, NOBODY, NOBODY);
  const [data, config] = [join(directory, 'data'), join(directory, 'pgbackrest.conf')];
  const asNobody = [
    ...[`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', 'env', '-i'],
    ...[`PATH=${S3_APPLICATIONS}/bin:/usr/bin`, `PGDATA=${data}`, `PGHOST=${directory}`],
    ...[`PGBACKREST_CONFIG=${config}`, 'PGBACKREST_STANZA=main'],
  ];
  const execute = (...command: string[]) => run('setpriv', [...asNobody, ...command], { directory });
  const stop = ['pg_ctl', 'stop', '--mode=immediate'];
  atTestEnd(async () => {
    await runToEnd('setpriv', [...asNobody, ...stop], { directory });
    rmSync(directory, { recursive: true });
  });
  const global = { 'lock-path': directory, 'spool-path': directory, 'log-level-file': 'off', 'start-fast': 'y' };
  const stanza = { 'pg1-path': data, 'pg1-socket-path': directory };
  writeFileSync(config, `[global]\n${lines({ ...global, ...repository })}[main]\n${lines(stanza)}`);
  await execute('initdb', '--no-sync', '--data-checksums');
  appendFileSync(
    join(data, 'postgresql.conf'),
    lines({
      listen_addresses: "''",
      unix_socket_directories: `'${directory}'`,
      archive_mode: 'on',
      archive_command: "'pgbackrest archive-push %p'",
    }),
  );
  return {
    pgbackrest: (...args: string[]) => execute('pgbackrest', ...args),
    sql: (statement: string) => execute('psql', '--no-align', '--tuples-only', '--command', statement, 'postgres'),
    start: () => execute('pg_ctl', 'start', '--log=server.log', '--timeout=300'),
    async destroy() {
      await execute(...stop);
      rmSync(data, { recursive: true });
    },
  };
}
