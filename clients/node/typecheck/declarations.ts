// Compiles only if the source provides everything that index.d.ts declares.
import type * as declared from '..';
import { Client } from '../lib/client';
import * as errors from '../lib/errors';

type Instances = { [Name in keyof typeof declared]: { prototype: InstanceType<typeof declared[Name]> } };

export const classes: Instances = { Client, ...errors };
export const constructor: typeof declared.Client = Client;
