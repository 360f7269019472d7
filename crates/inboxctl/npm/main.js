#!/usr/bin/env node
'use strict';
// Runs the inboxctl for this machine. One package has the programs for all machines, so a team on Linux and macOS shares its
// lock file, and nothing is downloaded or run during the install.

const { spawn } = require('node:child_process');
const { readdirSync } = require('node:fs');
const { constants } = require('node:os');
const { join } = require('node:path');

const programs = join(__dirname, 'programs');
const machine = `${process.platform}-${process.arch}`;

/** @param {string} reason */
function refuse(reason) {
  console.error(`inboxctl: ${reason}; build it with cargo, as docs/guide/installing.md says`);
  process.exit(3);
}

const machines = readdirSync(programs);
if (!machines.includes(machine)) refuse(`this package has no program for ${machine}, only for ${machines.join(', ')}`);

// Otherwise `inboxctl ui` would go on serving after this process was stopped. The listeners come first, so that no signal slips through.
for (const signal of /** @type {const} */ (['SIGHUP', 'SIGINT', 'SIGTERM'])) process.on(signal, () => child.kill(signal));
const child = spawn(join(programs, machine, 'inboxctl'), process.argv.slice(2), { stdio: 'inherit' });
child.on('error', (error) => refuse(`the program for ${machine} does not start on this system (${error.message})`));
child.on('exit', (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));
