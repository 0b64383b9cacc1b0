/** The systemd units, as verified by systemd itself. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LAUNCHER, runToEnd } from '../../../chaos/process/programs.ts';
import { requireTools } from '../../support/tools.ts';

const UNITS = new URL('../../../systemd/', import.meta.url);

/** The output of each unit's command on a host without a node. */
const OUTPUTS: Readonly<Record<string, string>> = {
  'archipelago-front@.service': '/srv/archipelago-data/n1/node.toml',
  'archipelago-host.service': 'not shutting down',
  'archipelago-map@.service': 'no-node.sock',
  'archipelago@.service': '/srv/archipelago-data/n1/node.toml',
};

requireTools(['systemd-analyze'])('the units', () => {
  it('are valid, and start commands that exist', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'units-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    const files = readdirSync(UNITS).map((name) => {
      const unit = readFileSync(new URL(name, UNITS), 'utf8');
      const file = join(directory, name.replace('@', '@n1'));
      writeFileSync(file, unit);
      return {
        name,
        file,
        command:
          /^ExecSt(?:art|op)=\/usr\/bin\/env archipelago (.*)$/m.exec(unit)?.[1]?.replaceAll('%i', 'n1').split(' ') ??
          [],
      };
    });
    const services = files.filter(({ name }) => name.endsWith('.service'));
    expect(services.map(({ name }) => name).sort()).toEqual(Object.keys(OUTPUTS));
    expect(await runToEnd('systemd-analyze', ['verify', ...files.map(({ file }) => file)])).toEqual({
      status: 0,
      stdout: '',
      stderr: '',
    });
    const environment = { ARCHIPELAGO_SOCKET: join(directory, 'no-node.sock') };
    for (const { name, command } of services) {
      const { stdout, stderr } = await runToEnd(process.execPath, [LAUNCHER, ...command], { environment });
      expect(stdout + stderr).toContain(OUTPUTS[name]);
    }
  });
});
