#!/usr/bin/env node
import './process-setup.ts'

// The bundle would load the packages of a static import before the set-up.
void import('./command-line.ts')
