/** The previous version and this one in one cluster. */
import { it } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import { expectUpgradeAndRollback } from '../support/mixed-versions.ts';

it('nodes of the previous version interoperate with this one, and can roll back until the upgrade is finished', () =>
  expectUpgradeAndRollback(['n1']));

longOnly(it)('all nodes upgrade and roll back in turn', () => expectUpgradeAndRollback());
