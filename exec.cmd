@rem `npm start` uses `exec` so that signals reach the mesh instead of a shell. On Windows, cmd.exe has no such command and runs this file.
@%*
