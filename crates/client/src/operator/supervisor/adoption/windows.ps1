# Puts the Supervisor in front of the collector's service. Install the Supervisor's MSI, and run this as an administrator.
# Run it again after upgrading either MSI, because an upgrade resets how the services start.
$ErrorActionPreference = 'Stop'
$service = @@service@@
$expected = @@command@@
$tokenVariable = @@token@@
$services = 'HKLM:\SYSTEM\CurrentControlSet\Services'
$file = 'C:\Program Files\OpenTelemetry OpAMP Supervisor\config.yaml'
$config = @'
@@config@@
'@

$old = Get-ItemProperty "$services\$service"
$new = Get-ItemProperty "$services\opampsupervisor"
function Format-Command($line) { ($line -replace '"' -replace '--config=', '--config ' -replace '\s+', ' ').Trim() }
if ((Format-Command $old.ImagePath) -ne (Format-Command $expected)) {
    throw "Nothing was changed: $service runs $($old.ImagePath). Pass the same with --executable, --config-file and --collector-arg, config files first"
}
if ($old.ObjectName -ne $new.ObjectName) { throw "Nothing was changed: give the service opampsupervisor the account $($old.ObjectName)" }

$variables = @($old.Environment | Where-Object { $_ })
if ($tokenVariable) {
    $token = [Environment]::GetEnvironmentVariable($tokenVariable)
    if (-not $token) { throw "Nothing was changed: set $tokenVariable to an agent token" }
    $variables += "$tokenVariable=$token"
}

# True once the Supervisor has had the same collector process for 10 seconds.
function Wait-Collector {
    $steady, $previous = 0, ''
    foreach ($second in 1..50) {
        Start-Sleep 1
        $id = (Get-CimInstance Win32_Service -Filter "Name='opampsupervisor'").ProcessId
        if (-not $id) { break }
        $child = "$((Get-CimInstance Win32_Process -Filter "ParentProcessId=$id AND Name<>'conhost.exe'").ProcessId)"
        $steady = if ($child -and $child -eq $previous) { $steady + 1 } else { 0 }
        $previous = $child
        if ($steady -eq 10) { return $true }
    }
    $false
}

$wasSupervised = (Get-Service opampsupervisor).Status -eq 'Running'
$oldConfig = if (Test-Path $file) { [IO.File]::ReadAllText($file) }
$isUp = $false
try {
    if ($variables) { Set-ItemProperty "$services\opampsupervisor" Environment ([string[]]$variables) -Type MultiString }
    [IO.File]::WriteAllText($file, $config)
    Stop-Service $service
    Restart-Service opampsupervisor
    $isUp = Wait-Collector
} finally {
    if (-not $isUp) {
        Stop-Service opampsupervisor -ErrorAction Continue
        if ($oldConfig) { [IO.File]::WriteAllText($file, $oldConfig) }
        if ($new.Environment) { Set-ItemProperty "$services\opampsupervisor" Environment $new.Environment -Type MultiString }
        Start-Service $(if ($wasSupervised) { 'opampsupervisor' } else { $service })
    }
}
if (-not $isUp) { throw 'The collector did not come up under the Supervisor, so the previous service was started again' }
Set-Service opampsupervisor -StartupType Automatic
Set-Service $service -StartupType Disabled
