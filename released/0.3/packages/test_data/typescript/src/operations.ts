import { migrateHandler, pruneHandler } from 'lambda-inbox/functions';
import sql from '../schema.sql';

/** Creates or upgrades the inbox's tables, and then yours. The deployment runs it before the first message. */
export const migrate = migrateHandler({ sql });

/** Deletes this consumer's old keys on a schedule. The deployment says how long they are kept. */
export const prune = pruneHandler();
